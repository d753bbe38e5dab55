package backup

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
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

// withLease runs do under a lease of one kind and tells it whether a lease of the rival kind is
// active. It cancels do if the lease cannot be renewed.
func (r *Repository) withLease(ctx context.Context, kind, rival string, do func(ctx context.Context, contended bool) error) error {
	key := leaseFolder + "/" + rand.Text() + kind
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	renew := func() error { return r.Store.Put(ctx, key, []byte(r.Now().UTC().Format(time.RFC3339))) }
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
	contended, err := r.hasRival(ctx, key, rival)
	if err != nil {
		return err
	}
	if err = do(ctx, contended); err != nil && ctx.Err() != nil {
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
