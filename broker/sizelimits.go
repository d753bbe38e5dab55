package broker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/internal/background"
)

const (
	sizeCheckInterval = 2 * time.Second
	sizeCheckSubject  = "the size limits of streams"
)

// watchSizes starts a goroutine that keeps streams with a raised shard limit within their size limits. In a cluster, only
// the metadata leader acts.
func (b *Broker) watchSizes(ctx context.Context) error {
	if b.relay != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var task sync.WaitGroup
	task.Go(func() {
		for tick := time.Tick(sizeCheckInterval); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
				b.checkSizes(ctx)
			}
		}
	})
	b.stopSizeWatch = func() {
		cancel()
		task.Wait()
	}
	return nil
}

func (b *Broker) checkSizes(ctx context.Context) {
	if leads := b.env.LeadsMetadata; leads != nil && !leads() {
		background.Forget(b.log, sizeCheckSubject)
		return
	}
	limited, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	err := b.api.LowerShardLimits(limited)
	background.Report(b.log, background.Retention, sizeCheckSubject, err)
	if err != nil && ctx.Err() == nil {
		b.log.Warn("failed to lower the size limit of a stream's shards; retrying", slog.Any("error", err))
	}
}
