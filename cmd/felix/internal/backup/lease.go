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

	"felix.dev/felix/cmd/felix/internal/objstore"
)

// A backup in progress uses chunks that no manifest lists yet, so it must not overlap a prune.
// Each side writes its lease and then looks for the other's. At least one of them sees the other.
const (
	leaseFolder  = "leases"
	createLease  = ".felix-create"
	pruneLease   = ".felix-prune"
	leaseRenewal = time.Minute
	leaseExpiry  = 10 * time.Minute
	leaseRelease = 10 * time.Second
)

var errLeaseExpired = errors.New("the lease on the target expired, because the command was suspended or the store stalled; repeat the command")

// lease is a lease that this process holds.
type lease struct {
	contended bool // a lease of the rival kind was active at the start
	now       func() time.Time
	renewed   atomic.Int64 // Unix seconds, because the monotonic clock stops while a host sleeps
}

// check returns an error unless the lease will outlast one more operation on the store.
func (l *lease) check() error {
	if l.now().Sub(time.Unix(l.renewed.Load(), 0)) >= leaseExpiry/2 {
		return errLeaseExpired
	}
	return nil
}

// withLease runs do under a lease of one kind. It cancels do if the lease cannot be renewed.
func (r *Repository) withLease(ctx context.Context, kind, rival string, do func(context.Context, *lease) error) (err error) {
	key := leaseFolder + "/" + rand.Text() + kind
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l := &lease{now: r.Now}
	l.renewed.Store(r.Now().Unix())
	renew := func() error {
		began := r.Now()
		if err := r.Store.Put(ctx, key, []byte(began.UTC().Format(time.RFC3339))); err != nil {
			return err
		}
		if err := l.check(); err != nil { // a rival may have run meanwhile
			return err
		}
		l.renewed.Store(began.Unix())
		return nil
	}
	if err := renew(); err != nil {
		return err
	}
	var renewer sync.WaitGroup
	defer func() {
		cancel(nil)
		renewer.Wait()
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), leaseRelease)
		defer stop()
		_ = r.Store.Delete(ctx, key) // otherwise it expires
	}()
	renewer.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(leaseRenewal):
				if err := renew(); err != nil {
					cancel(fmt.Errorf("renew the lease: %w", err))
				}
			}
		}
	})
	if l.contended, err = r.hasRival(ctx, key, rival); err != nil {
		return err
	}
	if err = do(ctx, l); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// hasRival compares leases with the caller's own, so that only the store's clock matters.
func (r *Repository) hasRival(ctx context.Context, own, rival string) (bool, error) {
	leases, err := r.Store.List(ctx, leaseFolder)
	if err != nil {
		return false, err
	}
	i := slices.IndexFunc(leases, func(o objstore.Info) bool { return o.Key == own })
	if i < 0 {
		return false, fmt.Errorf("the store does not list %s after writing it; backups require consistent listings", own)
	}
	for _, o := range leases {
		if !strings.HasSuffix(o.Key, rival) {
			continue
		}
		if leases[i].Modified.Sub(o.Modified) < leaseExpiry {
			return true, nil
		}
		_ = r.Store.Delete(ctx, o.Key) // an expired lease is harmless
	}
	return false, nil
}
