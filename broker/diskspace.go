package broker

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"felix.dev/felix/broker/internal/lifecycle/backend"
)

// Sizes of the disk reserve. A cluster member reserves more, because it must store records that are already in flight.
const (
	defaultStandaloneReserve = 16 << 20
	defaultMemberReserve     = 64 << 20
	minReserve               = 1 << 20
)

// diskReserve returns the size of the disk reserve in bytes. Zero or a negative value means no reserve.
func (c *Config) diskReserve() int64 {
	switch {
	case c.Relay != nil:
		return 0
	case c.Cluster != nil:
		return cmp.Or(c.DiskReserveBytes, defaultMemberReserve)
	}
	return cmp.Or(c.DiskReserveBytes, defaultStandaloneReserve)
}

// watchDisk starts a goroutine that refills the disk reserve and, once the broker is serving, frees space on a full
// disk. watchDisk runs before the broker joins its cluster, because joining may need disk space.
func (b *Broker) watchDisk(ctx context.Context) error {
	if b.reserve == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var tasks sync.WaitGroup
	var reclaiming atomic.Bool
	tasks.Go(func() {
		wasFull := false
		b.reserve.Run(ctx, func() {
			if full := b.reserve.Full(); wasFull != full { // the shards' earlier write failures count only while the disk is full
				wasFull = full
				b.env.Changes.NoteAll()
			}
			if b.member != nil {
				b.member.cluster.ReportNow()
			}
			if b.reserve.Full() && b.serving.Load() && reclaiming.CompareAndSwap(false, true) {
				tasks.Go(func() {
					defer reclaiming.Store(false)
					b.reclaimDiskSpace(ctx)
				})
			}
		})
	})
	b.stopDiskWatch = func() {
		cancel()
		tasks.Wait()
	}
	return nil
}

// reclaimDiskSpace handles a full disk. It transfers leaderships away and trims the replicas and the write-ahead log.
func (b *Broker) reclaimDiskSpace(ctx context.Context) {
	if b.member != nil {
		ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
		defer cancel()
		b.member.cluster.ShedLeadership(ctx)
		if err := b.member.replicas.Reclaim(ctx); err != nil {
			b.log.Warn("failed to trim replicas on a full disk; retrying", slog.Any("error", err))
		}
	}
	b.relieveWAL(b.wal.Stats().Pinned)
	if err := b.wal.RemoveSpares(); err != nil {
		b.log.Warn("failed to free write-ahead log space on a full disk", slog.Any("error", err))
	}
}
