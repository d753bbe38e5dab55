package service

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// refreshWait limits the wait for a database if its fed shard can serve the request.
	refreshWait = time.Second
	// refreshRetryInterval is the pause after a failed read of a database.
	refreshRetryInterval = 250 * time.Millisecond
)

// refreshEnd tries to update the fed shard of a database. Without notifications, the fed shard lags by up to a poll interval.
func refreshEnd(ctx context.Context, shard *stream.Shard) {
	if source := shard.Polled(); source != nil {
		ctx, cancel := context.WithTimeout(ctx, refreshWait)
		defer cancel()
		_ = source.Refresh(ctx) // the fed shard stays readable during an outage
	}
}

// refreshForRead updates the fed shard of a database before a read beyond its mark. The update must succeed if the fed shard
// has no record for the read, because an empty page reports the end of the shard.
func (s *Service) refreshForRead(ctx context.Context, shard *stream.Shard, m *wire.StreamRead) error {
	source := shard.Polled()
	if source == nil || m.End != nil && *m.End <= shard.Mark() {
		return nil
	}
	from := m.From
	if m.Last > 0 {
		from = shard.Oldest()
	}
	if from < shard.Mark() {
		refreshEnd(ctx, shard)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.PrepareWait)
	defer cancel()
	for {
		err := source.Refresh(ctx)
		if err == nil || from < shard.Mark() {
			return nil
		}
		if errors.Is(err, stream.ErrClosed) || sleep.For(ctx, refreshRetryInterval) != nil {
			return err
		}
	}
}
