package manual

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

var errLockLost = errors.New("the lock was lost")

// withLock runs work while it holds the lock. It returns a *client.CacheConflictError if the lock is taken.
func withLock(ctx context.Context, locks *client.Cache, name string, work func(ctx context.Context, fence uint64) error) error {
	const ttl, margin = 30 * time.Second, 10 * time.Second
	owner, sent := []byte(rand.Text()), time.Now()
	fence, err := locks.PutIfAbsent(ctx, name, owner, ttl)
	if err != nil {
		return err
	}
	// Cancel the work before the lock can expire, even if no broker responds.
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	expiry := time.AfterFunc(ttl-margin-time.Since(sent), func() { cancel(errLockLost) })
	defer expiry.Stop()

	// Read the version before each write, because a renewal that failed may have been applied.
	ifOwned := func(write func(ctx context.Context, version uint64) error) error {
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer stop()
		entry, _, err := locks.Get(ctx, name)
		if err != nil {
			return err
		}
		if !bytes.Equal(entry.Value, owner) {
			cancel(errLockLost)
			return errLockLost
		}
		return write(ctx, entry.Version)
	}
	renew := func(ctx context.Context, version uint64) error {
		_, err := locks.PutIfVersion(ctx, name, owner, ttl, version)
		return err
	}
	release := func(ctx context.Context, version uint64) error { return locks.DeleteIfVersion(ctx, name, version) }

	done := make(chan error, 1)
	go func() { done <- work(working, fence) }()
	for {
		select {
		case <-time.After(5 * time.Second):
			if sent := time.Now(); ifOwned(renew) == nil {
				expiry.Reset(ttl - margin - time.Since(sent))
			}
		case err := <-done:
			return errors.Join(err, context.Cause(working), ifOwned(release))
		}
	}
}

func TestLockIsRenewedAndReleased(t *testing.T) {
	testkit.Raced(t)
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		locks := node.Client().Cache("default", "sessions")
		var first uint64
		testkit.Must(t, withLock(ctx, locks, "report", func(ctx context.Context, fence uint64) error {
			first = fence
			time.Sleep(70 * time.Second) // more than twice the TTL
			err := withLock(ctx, locks, "report", func(context.Context, uint64) error { return nil })
			if _, taken := errors.AsType[*client.CacheConflictError](err); !taken {
				t.Errorf("a second worker got %v", err)
			}
			return ctx.Err()
		}))
		cancelled, cancel := context.WithCancel(ctx)
		defer cancel()
		err := withLock(cancelled, locks, "report", func(context.Context, uint64) error { cancel(); return nil })
		if !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled work: %v", err)
		}
		testkit.Must(t, withLock(ctx, locks, "report", func(_ context.Context, fence uint64) error {
			if fence <= first {
				t.Errorf("fencing token %d follows %d", fence, first)
			}
			return nil
		}))
	})
}

func TestLockHolderStopsBeforeTheLockExpires(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		start := time.Now()
		err := withLock(ctx, node.Client().Cache("default", "sessions"), "report", func(ctx context.Context, _ uint64) error {
			node.Kill()
			<-ctx.Done()
			if took := time.Since(start); took >= 30*time.Second {
				t.Errorf("the work was cancelled after %s", took)
			}
			return nil
		})
		if !errors.Is(err, errLockLost) {
			t.Errorf("got %v", err)
		}
	})
}

func TestLockOfAnotherOwnerIsNotReleased(t *testing.T) {
	testkit.Raced(t)
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		locks := node.Client().Cache("default", "sessions")
		err := withLock(ctx, locks, "report", func(ctx context.Context, _ uint64) error {
			_, err := locks.Put(ctx, "report", []byte("successor"), 0)
			<-ctx.Done()
			return err
		})
		if entry, _, _ := locks.Get(ctx, "report"); !errors.Is(err, errLockLost) || string(entry.Value) != "successor" {
			t.Errorf("got %v, and the lock's owner is %q", err, entry.Value)
		}
	})
}
