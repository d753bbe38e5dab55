package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

const mirroredGroup = "workers"

// mirrorGroups is the progress of a native group and a Kafka group on shard 0.
type mirrorGroups struct {
	ordered   bool
	from      uint64
	committed uint64 // the native group's highest position in either site
	// kafkaFloor is the lowest position that the Kafka group can have in the primary.
	kafkaFloor int64
}

func groupAt(c *client.Client) *client.Group { return c.Group(clientName(tableStream), mirroredGroup) }

func (c *mirrorClients) startGroups() {
	c.groups = mirrorGroups{from: c.history.shards[0].trimmed, kafkaFloor: -1, ordered: c.oneIn(2)}
	cfg := client.GroupConfig{
		Start: new(client.Earliest()), Ordered: c.groups.ordered,
		Policy: client.GroupPolicy{MaxAttempts: 1 << 20, Backoff: time.Millisecond, MaxBackoff: time.Millisecond, Visibility: time.Second},
	}
	c.primary.within(syncLimit, "configure the group", func(ctx context.Context) error {
		_, err := groupAt(c.primary.client).Configure(ctx, cfg)
		return err
	})
	c.startConsumer()
	c.startCommitter()
	for _, s := range c.sites {
		c.watchPositions(s)
	}
}

// startConsumer abandons some records, so that a promotion finds acknowledgements above the group's position.
func (c *mirrorClients) startConsumer() {
	acked := map[uint64]bool{}
	c.repeat(func(ctx context.Context, s *site, rng *rand.Rand) error {
		group := groupAt(c.native[s])
		deliveries, err := group.Poll(ctx, 0, client.PollOptions{MaxRecords: 100, Metadata: true})
		for _, d := range deliveries {
			u := c.observe(d.Offset, d.Payload, d.Metadata)
			if acked[d.Offset] {
				c.t.Errorf("%s poll in %s: got %v, want no acknowledged record", timestamp(), s.label, u)
			}
			if rng.IntN(20) == 0 {
				continue
			}
			c.mu.Lock()
			c.history.consumed[u] = true
			c.mu.Unlock()
			if accepted := c.beginWrite(s, 0, "acknowledgement"); group.Ack(ctx, d) == nil {
				accepted()
				acked[d.Offset] = true
			}
		}
		return err
	})
}

// drainShard consumes another shard, for which an ordered group waits after an addition of shards.
func (c *mirrorClients) drainShard(shard uint32) {
	c.repeat(func(ctx context.Context, s *site, _ *rand.Rand) error {
		group := groupAt(c.native[s])
		deliveries, err := group.Poll(ctx, shard, client.PollOptions{MaxRecords: 100})
		for _, d := range deliveries {
			_ = group.Ack(ctx, d) // after a failure, the record is delivered again
		}
		return err
	})
}

// startCommitter commits the end of the history, which the standby has often not reached.
func (c *mirrorClients) startCommitter() {
	clients, inDoubt := c.dialKafka(), map[int64]time.Time{}
	c.repeat(func(ctx context.Context, s *site, _ *rand.Rand) error {
		c.mu.Lock()
		offset := int64(logEnd(c.history.shards[0].log))
		c.mu.Unlock()
		member, began := kafkatest.Member{Client: clients[s], Group: kafkaGroup}, time.Now()
		accepted := c.beginWrite(s, 0, "Kafka commit")
		if err := member.Commit(ctx, tablePartition, offset); err != nil {
			if clients[s].Close(); kafkatest.Retriable(err) { // it may still overwrite later commits
				inDoubt[offset] = began
			}
			return err
		}
		accepted()
		maps.DeleteFunc(inDoubt, func(_ int64, at time.Time) bool { return time.Since(at) > kafkaTimeout })
		c.mu.Lock()
		defer c.mu.Unlock()
		c.groups.kafkaFloor = slices.Min(slices.AppendSeq([]int64{offset}, maps.Keys(inDoubt)))
		return nil
	})
}

// positions returns the position of the Kafka group, and then the state of the native group.
func positions(ctx context.Context, native *client.Client, kafka *kafkatest.Client) (int64, client.GroupInfo, error) {
	offset, err := (&kafkatest.Member{Client: kafka, Group: kafkaGroup}).Committed(ctx, tablePartition)
	if err != nil {
		kafka.Close()
		return 0, client.GroupInfo{}, err
	}
	info, err := groupAt(native).Describe(ctx, 0)
	return offset, info, err
}

func (c *mirrorClients) watchPositions(s *site) {
	kafka := c.dialKafka()[s]
	c.tasks.repeat(c.fork(), time.Second, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		c.mu.Lock()
		floor, before := c.groups.kafkaFloor, c.roles
		c.mu.Unlock()
		offset, info, err := positions(ctx, c.native[s], kafka)
		if err != nil {
			return // faults may fail it
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if max(offset, int64(info.Committed)) > int64(info.Tail) {
			c.t.Errorf("%s Kafka and native position in %s: got %d and %d, want at most the end, %d", timestamp(), s.label, offset, info.Committed, info.Tail)
		}
		if s == before.primary && !before.switching && offset < floor {
			c.t.Errorf("%s Kafka position in %s: got %d, want at least %d", timestamp(), s.label, offset, floor)
		}
		if info.Exists && slices.Contains(c.targets, s) {
			c.groups.committed = max(c.groups.committed, info.Committed)
		}
	})
}

// checkConsumed requires the native group to have skipped no record.
func (c *mirrorClients) checkConsumed() {
	r := replay{reader: "the group", from: c.groups.from, end: c.groups.committed}
	r.updates = slices.DeleteFunc(slices.SortedFunc(maps.Keys(c.history.consumed), byOffset), func(u update) bool { return u.offset >= r.end })
	testkit.Must(c.t, c.history.shards[0].checkPrefix(r))
}

// compareGroups returns an error unless the standby has the primary's positions and group settings.
func (m *mirrored) compareGroups(ctx context.Context) (failure error) {
	describe := func(s *site) string {
		kafka := s.kafkaClient()
		defer kafka.Close()
		offset, info, err := positions(ctx, s.client, kafka)
		failure = errors.Join(failure, err)
		// Only control records follow the history's end.
		return fmt.Sprintf("Kafka %d, native %d, %+v", offset, min(info.Committed, logEnd(m.history.shards[0].log)), info.Settings)
	}
	if got, want := describe(m.primary.other), describe(m.primary); failure == nil && got != want {
		return fmt.Errorf("groups of the standby: got %s, want %s", got, want)
	}
	return failure
}
