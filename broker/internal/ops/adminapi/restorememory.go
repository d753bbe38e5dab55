package adminapi

import (
	"context"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/statemem"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// memoryReleaseDelay is how long a restore waits for the memory of streams that were just deleted.
	memoryReleaseDelay = 3 * time.Second
	// maxRestoreStateBytes prevents an overflow. No deployment has that much memory.
	maxRestoreStateBytes = 1 << 50
)

// BudgetedBackups is Backups, but rejects a restore whose state cannot fit in the brokers' memory.
type BudgetedBackups struct {
	Backups

	StateMemory *statemem.Pool
}

// BeginRestore implements admin.Backups.
func (a BudgetedBackups) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.Stream, error) {
	if err := a.checkMemory(ctx, &req); err != nil {
		return admin.Stream{}, err
	}
	return a.Backups.BeginRestore(ctx, req)
}

func (a BudgetedBackups) checkMemory(ctx context.Context, req *admin.RestoreRequest) error {
	single, replicated := int64(min(req.StateBytes, maxRestoreStateBytes)), int64(min(req.QuorumStateBytes, maxRestoreStateBytes))
	check := func() error {
		if a.Peers != nil {
			brokers, replicas := a.Peers.Cluster.StateCapacity()
			return statemem.CheckRestore(brokers, single+replicated*int64(replicas), req.Privileged)
		}
		return statemem.CheckRestore([]statemem.Usage{*a.StateMemory.Report()}, single+replicated, req.Privileged)
	}
	if single+replicated == 0 || check() == nil {
		return nil
	}
	_ = sleep.For(ctx, memoryReleaseDelay)
	if err := check(); err != nil {
		return fatalError(admin.CodeConflict, "%v", err)
	}
	return nil
}
