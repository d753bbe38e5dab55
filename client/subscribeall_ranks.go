package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// defaultMaxRankBytes is the default of StreamConfig.MaxRankBytes.
const defaultMaxRankBytes = 256 << 20

// keyRanks remembers the newest record of each key that a subscription with LatestPerKey has delivered.
type keyRanks struct {
	newest shardplan.Newest
	// dropped is set once the ranks have exceeded their limit. That is harmless while each key stays in one shard.
	dropped bool
}

func (cfg *StreamConfig) maxRankBytes() int64 { return cmp.Or(cfg.MaxRankBytes, defaultMaxRankBytes) }

// newestEvents removes the events that are older than one of their key from another shard. The caller holds mu.
func (a *StreamSubscription) newestEvents(r *shardReader, events []Event) []Event {
	// The records of a stream's only shard precede all records of the shards that are added later.
	if a.plan.Shards() < 2 || a.ranks.dropped || !a.plans(r) {
		return events
	}
	// A record of a publisher with another hash can arrive before the layout that reports that publisher.
	l := a.plan.Layout()
	l.Routed, l.Placements = false, &[]wire.KeyPlacement{{Flags: uint32(l.Placement() | shardplan.Chosen)}}
	kept := events[:0]
	for _, e := range events {
		e.Gap, r.discarded = e.Gap+r.discarded, 0
		if ranked := rankedAttributes(e.Metadata); a.ranks.newest.Admit(&l, r.shard, e.Offset, &ranked) {
			kept = append(kept, e)
		} else {
			r.discarded = e.Gap
		}
	}
	if a.ranks.newest.Bytes() > a.cfg.maxRankBytes() {
		a.ranks = keyRanks{dropped: true}
	}
	return kept
}

// checkRanks returns an error if the subscription needs the ranks that it has dropped. The caller holds mu.
func (a *StreamSubscription) checkRanks() error {
	if !a.ranks.dropped || !a.plan.Layout().ReordersKeys() {
		return nil
	}
	return &Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Message: fmt.Sprintf(
		"stream %s has keys in several shards, and ordering them needs more than %d bytes; select fewer keys or raise MaxRankBytes",
		a.stream, a.cfg.maxRankBytes())}
}

// lacksRanks reports whether the subscription continues another that can have delivered a key's newer record, and not yet
// read an older one.
func (a *StreamSubscription) lacksRanks() bool {
	return a.cfg.LatestPerKey && len(a.cfg.Positions) > 0 && a.plan.Layout().ReordersKeys()
}

// reopenWithRanks reads the ranks of the current records. It opens the shards again afterwards, so that their first rounds
// include every record for whose sake an older one is discarded. No other goroutine uses the subscription yet.
func (a *StreamSubscription) reopenWithRanks(ctx context.Context) error {
	a.closeUnstarted()
	cfg := StreamConfig{SubscribeConfig: a.probeConfig(0, Earliest()), ToEnd: true, MaxRankBytes: a.cfg.MaxRankBytes}
	cfg.LatestPerKey = true
	current, err := a.client.SubscribeAll(ctx, a.stream, cfg)
	if err != nil {
		return err
	}
	for err == nil {
		_, err = current.NextBatch(ctx)
	}
	_ = current.Close() // StreamSubscription.Close always returns nil
	if !errors.Is(err, ErrEndReached) {
		return fmt.Errorf("read the current records of stream %s: %w", a.stream, err)
	}
	a.ranks = current.ranks
	return a.open(ctx)
}
