package backend

import (
	"errors"
	"log/slog"

	"felix.dev/felix/broker/internal/capability"
	"felix.dev/felix/internal/inventory"
)

// CheckInventory logs or returns an error if files were removed from a log. It returns the error if opening the log
// could reuse offsets. A replica never reuses offsets, because its Raft group records where the log ends.
func (h *Health) CheckInventory(l inventory.Log) error {
	err := l.Check()
	if loss, ok := errors.AsType[*inventory.LossError](err); ok && (l.Replicated || !loss.EndLost) {
		h.Log.Error("records are missing from the data directory", slog.String("dir", l.Dir), slog.Any("error", err))
		return nil
	}
	return err
}

// RecordClosed updates the inventory for a log that was closed. At the baseline version it does not record the oldest
// segment, because release bd82a1b may run next, and its retention does not update the inventory.
func (env *Env) RecordClosed(l inventory.Log) error {
	if env.Capabilities != nil && env.Capabilities.Finalized() == capability.Baseline {
		return l.Opened()
	}
	return l.Closed()
}

// InventoryUpdated logs the failure of an inventory update, which does not affect the log itself.
func (h *Health) InventoryUpdated(err error) {
	if err != nil {
		h.Log.Warn("failed to update the inventory of logs", slog.Any("error", err))
	}
}
