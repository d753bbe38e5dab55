package mirror

import (
	"fmt"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/format/shardstate"
)

// sendBounds calls send. Earlier releases reject LogBounds.Kept, so it tries again without a list that keeps nothing.
func sendBounds(bounds admin.LogBounds, send func(admin.LogBounds) error) error {
	err := send(bounds)
	if len(bounds.Kept) == 0 || !hasCode(err, admin.CodeInvalidRequest) {
		return err
	}
	if kept, invalid := shardstate.ParseKept(bounds.Kept); invalid != nil || len(kept.Ranges) > 0 {
		return fmt.Errorf("upgrade the target, which cannot keep tombstones that delete values in other shards: %w", err)
	}
	bounds.Kept = nil
	return send(bounds)
}
