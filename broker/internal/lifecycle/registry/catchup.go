package registry

import (
	"context"
	"time"
)

const catchUpTimeout = 3 * time.Second

// CatchUp waits until the registry has every change that was made through any broker before the call. Concurrent callers
// share the requests to the metadata leader.
func (r *Registry) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return r.catchUps.Do(ctx, func(ctx context.Context) error {
		if err := r.SyncCatalog(ctx); err != nil {
			return err
		}
		return r.Sync(ctx)
	})
}
