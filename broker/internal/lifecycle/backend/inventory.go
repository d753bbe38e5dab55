package backend

import (
	"errors"
	"log/slog"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/internal/format/inventory"
)

// CheckInventory checks whether files were removed from a log. It returns an error if opening the log could reuse
// offsets, and only logs other losses. A replica never reuses offsets, because its Raft group records the log's end.
func (h *Health) CheckInventory(l inventory.Log) error {
	err := l.Check()
	if loss, ok := errors.AsType[*inventory.LossError](err); ok && (l.Replicated || !loss.EndLost) {
		h.Log.Error("records are missing from the data directory", slog.String("dir", l.Dir), slog.Any("error", err))
		return nil
	}
	return err
}

// RecordClosed updates the inventory for a log that was closed. At the baseline version it does not record the oldest
// segment, because a downgrade to release 0.1.0 could delete that segment without updating the inventory.
func (env *Env) RecordClosed(l inventory.Log) error {
	if env.Capabilities != nil && env.Capabilities.Finalized() == capability.Baseline {
		return l.Opened()
	}
	return l.Closed()
}

// InventoryUpdated logs err, the result of an inventory update, unless it is nil. The shard stays usable.
func (h *Health) InventoryUpdated(err error) {
	if err != nil {
		h.Log.Warn("failed to update the inventory of logs", slog.Any("error", err))
	}
}
