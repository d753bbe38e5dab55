package stream

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/wire"
)

// When Close times out, it fails the queued publishes and starts no further writes.
func TestCloseTimeoutFailsQueuedPublishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s, err := Open(Config{}, func(h Hooks) (Log, error) { l.hooks = h; return l, nil })
		if err != nil {
			t.Fatal(err)
		}
		written := publish(s, "written")
		held := publish(s, "held") // waits for the sync in progress
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Close(ctx, EndShutdown); !errors.Is(err, context.Canceled) {
			t.Errorf("close: %v, want the unconfirmed write reported", err)
		}
		select {
		case r := <-held:
			if e, ok := errors.AsType[*Error](r.Err); !ok || e.Code != wire.CodeDraining {
				t.Errorf("held: %+v", r)
			}
		default:
			t.Error("a publish that was never written is not answered")
		}
		l.commit()
		if r := <-written; r.Err != nil {
			t.Errorf("written: %v", r.Err)
		}
		synctest.Wait()
		if l.appends != 1 {
			t.Errorf("%d appends, the second after Close", l.appends)
		}
	})
}

// Close also returns if its deadline passes while it waits for a commit.
func TestCloseWaitsForCommitUntilDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLog{}
		s, err := Open(Config{}, func(h Hooks) (Log, error) { l.hooks = h; return l, nil })
		if err != nil {
			t.Fatal(err)
		}
		publish(s, "a")
		b := publish(s, "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if err := s.Close(ctx, EndDeleted); err == nil || time.Since(start) != time.Second {
			t.Errorf("close: %v after %v", err, time.Since(start))
		}
		select {
		case r := <-b:
			t.Errorf("answered before its commit: %+v", r)
		default:
		}
		l.commit()
		if r := <-b; r.Err != nil || r.Offset != 1 {
			t.Errorf("b: %+v", r)
		}
	})
}
