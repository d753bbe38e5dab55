package felix

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func (c *command) wantStdout(t *testing.T, want string) {
	t.Helper()
	if got := c.out.String(); got != want {
		t.Errorf("standard output: got %q, want %q", got, want)
	}
}

func TestCheckpointPagesThroughEveryRecordOnce(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "stream", "create", "s", "--shards", "3")
	var records, want []string
	for i := range 12 {
		records, want = append(records, fmt.Sprintf("k%d=%02d", i%6, i)), append(want, fmt.Sprintf("%02d", i))
	}
	h.run(t, 0, "", append([]string{"pub", "s", "--key-separator", "="}, records...)...)
	sub := []string{"sub", "s", "--from", "earliest", "--checkpoint", filepath.Join(t.TempDir(), "pos")}
	var got []string
	for _, flag := range []string{"-n1", "-n4", "-n5", "--to-end", "--to-end"} {
		got = append(got, strings.Fields(h.run(t, 0, "", append(sub, flag)...).out.String())...)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("records of all runs: got %v, want %v", got, want)
	}
}

func TestCheckpointCoversOnlyWrittenRecords(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "pub", "demo", "a", "b")
	for _, shard := range []string{"-1", "0"} {
		sub := []string{"sub", "demo", "--shard", shard, "--from", "earliest", "--checkpoint", filepath.Join(t.TempDir(), "pos")}
		h.start(t.Context(), nil, writerFunc(func([]byte) (int, error) { return 0, syscall.EPIPE }), sub...).wait(t, exitFailure)

		ctx, interrupt := context.WithCancel(t.Context())
		var out bytes.Buffer
		h.start(ctx, nil, writerFunc(func(b []byte) (int, error) {
			interrupt()
			return out.Write(b)
		}), sub...).wait(t, exitOK)
		interrupt()
		if got := out.String() + h.run(t, 0, "", append(sub, "--to-end")...).out.String(); got != "a\nb\n" {
			t.Errorf("--shard %s after a closed pipe and a signal: got %q, want each record once", shard, got)
		}
	}
}

func TestCheckpointOfShardStopsAtTheEnd(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "pub", "demo", "--key-separator", "=", "k=a", "k=b", "other=x")
	sub := []string{"sub", "demo", "--shard", "0", "--key", "k", "--from", "earliest", "--to-end", "--checkpoint", filepath.Join(t.TempDir(), "pos")}
	published := make(chan struct{})
	var out syncBuffer
	first := h.start(t.Context(), nil, writerFunc(func(b []byte) (int, error) {
		defer func() { <-published }()
		return out.Write(b)
	}), sub...)
	testkit.Eventually(t, "the first record", func() bool { return out.String() != "" })
	h.run(t, 0, "", "pub", "demo", "--key", "k", "late")
	close(published)
	if first.wait(t, exitOK); out.String() != "a\nb\n" {
		t.Errorf("first run: got %q, want a and b", out.String())
	}
	h.run(t, 0, "", sub...).wantStdout(t, "late\n")
}

func TestCheckpointFollowsAQuietKeyWhileRunning(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "pub", "demo", "--key", "other", "x", "y")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	running := map[string]*command{}
	flags := map[string][]string{}
	for _, mode := range []string{"--shard=-1", "--shard=0", "--latest-per-key"} {
		file := filepath.Join(t.TempDir(), "pos")
		flags[file] = []string{"sub", "demo", mode, "--key", "quiet", "--from", "earliest", "--checkpoint"}
		running[file] = h.start(ctx, nil, nil, append(flags[file], file)...)
	}
	for file, sub := range running {
		h.run(t, 0, "", append(flags[file], file+".end", "--to-end")...)
		want, err := os.ReadFile(file + ".end")
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, fmt.Sprintf("%v saves %s", flags[file], want), func() bool {
			got, _ := os.ReadFile(file)
			return bytes.Equal(got, want)
		})
		sub.wantStdout(t, "")
	}
	interrupt()
	for _, sub := range running {
		sub.wait(t, exitOK)
	}
}

func TestToEndPrintsAPositionForFrom(t *testing.T) {
	h := newTestBroker(t, nil)
	position := regexp.MustCompile(`(?:continue with --from|next offset) (\S+)(?: of shard 0)?\n$`)
	for i, tc := range []struct{ shards, flags string }{
		{"4", ""}, {"4", "--key k"}, {"4", "--latest-per-key -o raw"}, {"1", "--key k"}, {"1", "--key k --shard 0"},
	} {
		name := fmt.Sprint("s", i)
		h.run(t, 0, "", "stream", "create", name, "--shards", tc.shards)
		h.run(t, 0, "", "pub", name, "--key-separator", "=", "a=1", "b=1", "c=1")
		sub := append([]string{"sub", name, "--to-end"}, strings.Fields(tc.flags)...)
		summary := h.run(t, 0, "", append(sub, "--from", "earliest")...).err.String()
		m := position.FindStringSubmatch(summary)
		if m == nil || tc.shards == "1" && m[1] != "3" {
			t.Fatalf("%v: got the summary %q, want the position of the end", tc, summary)
		}
		h.run(t, 0, "", "pub", name, "--key", "k", "new")
		if got := h.run(t, 0, "", append(sub, "--from", m[1]+" \r")...).out.String(); strings.TrimSpace(got) != "new" {
			t.Errorf("%v from %s: got %q, want only the new record", tc, m[1], got)
		}
	}
}

func TestLatestPerKeyReportsCompletionAfterTheValues(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "pub", "demo", "--key", "k", "0", "1")
	for i, shard := range []string{"-1", "0"} {
		sub := h.start(t.Context(), nil, nil, "sub", "demo", "--latest-per-key", "--interval", "10ms", "--shard", shard, "-n", "2")
		testkit.Eventually(t, "the notice", func() bool { return strings.Contains(sub.err.String(), "complete after 1 record") })
		h.run(t, 0, "", "pub", "demo", "--key", "k", fmt.Sprint(i+2))
		sub.wait(t, exitOK)
		sub.wantStdout(t, fmt.Sprintf("put k %d\nput k %d\n", i+1, i+2))
	}
}

// FuzzCheckpointFile verifies that a damaged file never yields another position.
func FuzzCheckpointFile(f *testing.F) {
	of := selection{Stream: "orders", Shard: allShards, Keys: client.Keys("k")}
	want, err := client.ParseCheckpoint("42~90,7@kqdmtbsh")
	if err != nil {
		f.Fatal(err)
	}
	valid, err := encodeCheckpoint(of, want)
	if err != nil {
		f.Fatal(err)
	}
	if got, err := decodeCheckpoint(append([]byte("\ufeff"), valid...), of); got != want {
		f.Fatalf("decode %s: got %v, %v, want %v", valid, got, err, want)
	}
	f.Add(valid[:len(valid)/2])
	f.Add(bytes.Replace(valid, []byte("42"), []byte("43"), 1))
	f.Add([]byte("{}"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, text []byte) {
		if got, err := decodeCheckpoint(text, of); err == nil && got != want {
			t.Errorf("decode %q: got %v, want an error or %v", text, got, want)
		}
	})
}
