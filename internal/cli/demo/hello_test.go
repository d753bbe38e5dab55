package demo

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
)

// syncBuffer is an output that a test can read during writes.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func TestHello(t *testing.T) {
	dir := t.TempDir()
	for round, wants := range [][]string{
		{"on disk after", "subscriber (earliest)  offset    0  hello 1", "subscriber (latest)    offset    0  hello 1", "SUGGESTED " + broker.DevContext(dir)},
		// The second run finds the records of the first.
		{"earlier records, offsets 0 to ", "SUGGESTED"},
	} {
		var out syncBuffer
		ctx, cancel := context.WithCancel(t.Context())
		err := Hello(ctx, HelloConfig{
			DataDir: dir, Listen: "127.0.0.1:0", Admin: "127.0.0.1:0", Every: 5 * time.Millisecond, Out: &out,
			Suggest: func(file string) {
				_, _ = out.Write([]byte("SUGGESTED " + file + "\n"))
				cancel()
			},
		})
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range wants {
			if !strings.Contains(out.String(), want) {
				t.Errorf("round %d does not show %q:\n%s", round, want, out.String())
			}
		}
	}
}

func TestHelloStopsAfterDuration(t *testing.T) {
	var out syncBuffer
	err := Hello(t.Context(), HelloConfig{
		DataDir: t.TempDir(), Listen: "127.0.0.1:0", Admin: "127.0.0.1:0", For: 300 * time.Millisecond, Every: time.Hour, Out: &out,
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if !strings.Contains(out.String(), "published 1 record; the subscribers received 1 and 1") {
		t.Errorf("it shows\n%s", out.String())
	}
}

func TestHelloWithDefaultPortInUse(t *testing.T) {
	// Ensure that one default port is in use, whether or not it was free before.
	if taken, err := net.Listen("tcp", "127.0.0.1:5001"); err == nil {
		defer taken.Close()
	}
	var out syncBuffer
	if err := Hello(t.Context(), HelloConfig{DataDir: t.TempDir(), For: 300 * time.Millisecond, Out: &out}); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if !strings.Contains(out.String(), "using free ports") || strings.Contains(out.String(), ":5001") && strings.Contains(out.String(), "127.0.0.1:5000 ") {
		t.Errorf("it shows\n%s", out.String())
	}
}

func TestHelloRejectsInvalidConfig(t *testing.T) {
	if err := Hello(t.Context(), HelloConfig{}); err == nil {
		t.Error("it runs without a place for its data")
	}
	dir := t.TempDir()
	b, err := broker.Start(t.Context(), broker.Config{DataDir: dir, Dev: true, Listen: "127.0.0.1:0", Admin: broker.Admin{Disabled: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := b.Shutdown(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	}()
	err = Hello(t.Context(), HelloConfig{DataDir: dir, Out: &syncBuffer{}})
	if err == nil || !strings.Contains(err.Error(), broker.ErrLocked.Error()) {
		t.Errorf("got %v, want that the data directory is in use", err)
	}
}
