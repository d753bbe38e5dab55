package mirror

import (
	"context"
	"fmt"

	"felix.dev/felix/broker/admin"
)

// copyState continues where the standby's last copy was interrupted.
func copyState(ctx context.Context, from, to *admin.Client, src, dst admin.ShardRef, scope admin.StateScope) error {
	for page := []byte(nil); ; {
		progress, err := to.ImportStandbyState(ctx, dst, scope, page)
		if err != nil {
			return fmt.Errorf("store the state of shard %d: %w", dst.Shard, err)
		}
		if len(progress.Cursor) == 0 {
			return nil
		}
		if page, err = from.ReadStandbyState(ctx, src, progress.Cursor); err != nil {
			return fmt.Errorf("read the state of shard %d: %w", src.Shard, err)
		}
		if len(page) == 0 {
			return nil
		}
	}
}
