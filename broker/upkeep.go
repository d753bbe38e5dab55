package broker

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/cleaner"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/ops/adminapi"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/sleep"
)

const (
	additionCheckInterval = time.Second
	sizeCheckInterval     = 2 * time.Second
	retentionWakeInterval = 5 * time.Second
	sizeCheckSubject      = "the size limits of streams"
)

// startUpkeep starts the goroutines that complete additions of shards, compact and index logs, end expired revocations,
// wake parked retention checks, and keep streams with a raised shard limit within their size limits.
func (b *Broker) startUpkeep(ctx context.Context) error {
	if b.relay != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var tasks sync.WaitGroup
	every := func(interval time.Duration, check func()) {
		tasks.Go(func() {
			for sleep.For(ctx, interval) == nil {
				check()
			}
		})
	}
	additions := &adminapi.Completer{Streams: b.api, Failed: func(name catalog.Name, err error) {
		b.log.Warn("failed to complete an addition of shards or a change of role", slog.String("stream", name.String()), slog.Any("error", err))
	}}
	every(additionCheckInterval, func() { additions.Check(ctx, b.leadsMetadata()) })
	every(retentionWakeInterval, b.streams.RetentionWaker())
	raised := b.streams.Select(adminapi.HasShardLimit)
	every(sizeCheckInterval, func() {
		b.expireRevocations(ctx)
		b.checkSizes(ctx, raised)
	})
	cleaning := cleaner.Config{
		Env: b.env, Streams: b.streams, Interval: b.cfg.Tuning.CompactionInterval, MapBytes: b.cfg.Tuning.CompactionMapBytes,
		GroupWait: b.cfg.Streams.groupWait(),
	}
	tasks.Go(func() { cleaner.Run(ctx, cleaning, b.api) })
	tasks.Go(func() { cleaner.KeepTombstones(ctx, cleaning, b.api) })
	if b.cfg.Kafka != nil {
		tasks.Go(func() { cleaner.IndexTimestamps(ctx, cleaner.Config{Env: b.env, Streams: b.streams}) })
		if b.member != nil {
			tasks.Go(func() { b.member.maintainKafkaHistory(ctx) })
		}
	}
	b.stopUpkeep = func() {
		cancel()
		tasks.Wait()
		additions.Wait()
	}
	return nil
}

// groupWait returns the limits of compaction's wait for consumer groups.
func (s *StreamDefaults) groupWait() compaction.GroupWait {
	return compaction.GroupWait{
		Age:   cmp.Or(time.Duration(s.CompactionWait), compaction.DefaultGroupWaitAge),
		Bytes: cmp.Or(s.CompactionWaitBytes, compaction.DefaultGroupWaitBytes),
	}
}

func (b *Broker) leadsMetadata() bool { return b.env.LeadsMetadata == nil || b.env.LeadsMetadata() }

func (b *Broker) checkSizes(ctx context.Context, raised *registry.Selection) {
	if !b.leadsMetadata() {
		b.background.Forget(sizeCheckSubject)
		return
	}
	limited, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	err := b.api.LowerShardLimits(limited, raised.Streams())
	b.background.Report(background.Retention, sizeCheckSubject, err)
	if err != nil && ctx.Err() == nil {
		b.log.Warn("failed to lower the size limit of a stream's shards; retrying", slog.Any("error", err))
	}
}
