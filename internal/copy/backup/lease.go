package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/copy/objstore"
)

// A backup in progress uses chunks that no manifest lists yet, so it must not overlap a prune. A backup and a prune
// each write their own lease and then list the other's leases, so at least one of them detects an overlap.
const (
	leaseFolder          = "leases"
	createLeaseSuffix    = ".felix-create"
	pruneLeaseSuffix     = ".felix-prune"
	leaseRenewalInterval = time.Minute
	// leaseExpiry is the age at which other processes ignore and delete a lease that was not renewed.
	leaseExpiry         = 10 * time.Minute
	leaseReleaseTimeout = 10 * time.Second
)

var errLeaseExpired = errors.New("the lease on the target expired, because the command was suspended or the store stalled; repeat the command")

// lease is a lease that this process holds. Each renewal writes a new object, because a bucket may forbid overwrites.
type lease struct {
	*Repository

	prefix, kind string
	contended    bool // whether a lease of the conflicting kind was active when this lease was acquired
	// renewedAt is the last renewal in Unix seconds. The monotonic clock is unsuitable, because it stops while a host
	// sleeps.
	renewedAt atomic.Int64
	renewErr  atomic.Pointer[error]

	// previous and current are the object keys of the last two renewals, and attempted is the key of an unconfirmed
	// write. The previous object is kept so that a listing that overlaps a renewal sees at least one object.
	previous, current, attempted string
}

// checkValid returns an error once half of leaseExpiry has passed without a renewal. The other half is the safety
// margin for the caller's next operation on the store.
func (l *lease) checkValid() error {
	if l.Now().Sub(time.Unix(l.renewedAt.Load(), 0)) < leaseExpiry/2 {
		return nil
	}
	if failure := l.renewErr.Load(); failure != nil {
		return fmt.Errorf("renew the lease: %w; %w", *failure, errLeaseExpired)
	}
	return errLeaseExpired
}

func (l *lease) renew(ctx context.Context) error {
	began := l.Now()
	l.attempted = l.prefix + rand.Text()[:8] + l.kind
	if err := l.Store.Put(ctx, l.attempted, []byte(began.UTC().Format(time.RFC3339))); err != nil {
		l.renewErr.Store(&err)
		return err
	}
	if err := l.checkValid(); err != nil { // if the lease lapsed during the write, a conflicting operation may have run
		return err
	}
	l.renewErr.Store(nil)
	l.renewedAt.Store(began.Unix())
	l.deleteKeys(ctx, l.previous)
	l.previous, l.current, l.attempted = l.current, l.attempted, ""
	return nil
}

// keepAlive renews the lease until the stop channel is closed. It returns an error if the lease expires.
func (l *lease) keepAlive(ctx context.Context, stop <-chan struct{}) error {
	for {
		select {
		case <-stop:
			return nil
		case <-time.After(leaseRenewalInterval):
			if l.renew(ctx) != nil && l.checkValid() != nil {
				return l.checkValid()
			}
		}
	}
}

func (l *lease) deleteKeys(ctx context.Context, keys ...string) {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), leaseReleaseTimeout)
	defer stop()
	for _, key := range keys {
		if key != "" {
			_ = l.Store.Delete(ctx, key) // if this fails, the lease expires on its own
		}
	}
}

// withLease runs the callback while holding a lease of the given kind, and cancels its context if the lease expires.
// The callback runs even if a lease of conflictingKind is active, so it must check lease.contended.
func (r *Repository) withLease(ctx context.Context, kind, conflictingKind string, do func(context.Context, *lease) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l := &lease{Repository: r, prefix: leaseFolder + "/" + rand.Text(), kind: kind}
	l.renewedAt.Store(r.Now().Unix())
	if err := l.renew(ctx); err != nil {
		return err
	}
	var renewer sync.WaitGroup
	renewing, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	defer func() {
		cancel(nil)
		// Let a renewal in flight finish. Otherwise the store could apply the renewal after the lease is deleted.
		defer time.AfterFunc(leaseReleaseTimeout, abort).Stop()
		renewer.Wait()
		l.deleteKeys(ctx, l.previous, l.current, l.attempted)
	}()
	renewer.Go(func() { cancel(l.keepAlive(renewing, ctx.Done())) })
	if l.contended, err = l.hasConflict(ctx, conflictingKind); err != nil {
		return err
	}
	if err = do(ctx, l); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// hasConflict reports whether a lease of conflictingKind is active, and deletes expired leases. It measures a lease's
// age against the modification time of l's own object, so that only the store's clock matters.
func (l *lease) hasConflict(ctx context.Context, conflictingKind string) (bool, error) {
	var leases []objstore.Info
	if err := l.listTwice(ctx, leaseFolder, func(o objstore.Info) { leases = append(leases, o) }); err != nil {
		return false, err
	}
	i := slices.IndexFunc(leases, func(o objstore.Info) bool { return strings.HasPrefix(o.Key, l.prefix) })
	if i < 0 {
		return false, fmt.Errorf("the store does not list %s* after writing it; backups require consistent listings", l.prefix)
	}
	for _, o := range leases {
		if !strings.HasSuffix(o.Key, conflictingKind) {
			continue
		}
		if leases[i].Modified.Sub(o.Modified) < leaseExpiry {
			return true, nil
		}
		l.deleteKeys(ctx, o.Key)
	}
	return false, nil
}
