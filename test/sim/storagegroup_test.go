package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/client"
)

// startConsumer follows the shard with a consumer group. It abandons some records, which compaction may then remove
// before their redelivery.
func (s *storage) startConsumer(from uint64) {
	name, rng := fmt.Sprint("group-", len(s.follows)), s.fork()
	group := s.load.edge.Group(clientName(tableStream), name)
	cfg := client.GroupConfig{
		Start: new(client.At(from)), Ordered: s.oneIn(2),
		Policy: client.GroupPolicy{MaxAttempts: 1 << 20, Backoff: time.Millisecond, MaxBackoff: time.Millisecond, Visibility: time.Second},
	}
	s.within(syncLimit, "create "+name, func(ctx context.Context) error {
		_, _, err := group.CreateWith(ctx, cfg)
		return err
	})
	r := s.follow(fmt.Sprintf("%s (ordered: %t)", name, cfg.Ordered), from)
	s.load.readers.repeat(rng, time.Second, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		deliveries, _ := group.Poll(ctx, 0, client.PollOptions{MaxRecords: 100, Metadata: true}) // faults may fail it
		for _, d := range deliveries {
			if s.model.purges { // faults outlast the tombstones; the model still checks which records are absent
				d.Lost = 0
			}
			s.receiveInAnyOrder(r, s.updateOf(&client.Event{Offset: d.Offset, Payload: d.Payload, Metadata: d.Metadata, Gap: d.Lost}))
			if rng.IntN(40) > 0 {
				_ = group.Ack(ctx, d) // after a failure, the record is delivered again
			}
		}
		if info, err := group.Describe(ctx, 0); err == nil {
			s.advance(r, info.Committed)
		}
	})
}

// receiveInAnyOrder records an update, unless it is an identical redelivery.
func (s *storage) receiveInAnyOrder(r *replay, u update) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, found := slices.BinarySearchFunc(r.updates, u, byOffset); !found || r.updates[i] != u {
		r.updates = slices.Insert(r.updates, i, u)
	}
}
