package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// pricesGroup is the name of the native and the Kafka consumer group of the compacted stream.
const pricesGroup = "billing"

// hasKafkaGroup reports whether the run has a Kafka group. Such a group's count of lost records restarts with the broker,
// so it exists only if compaction must wait for it throughout.
func (m *priceModel) hasKafkaGroup() bool { return m.maxLag == 0 }

// checkConsumed returns the number of records that a group has missed. Each must have been older than the wait of
// compaction when the group began to poll, and count among its losses.
func (m *priceModel) checkConsumed(received map[price]bool, counted uint64, began time.Time) (int, error) {
	var missed []price
	for _, r := range m.unconsumed {
		// A failback publishes only the last record of a key, and no tombstone for a key that production lacks.
		failedBack := r.value != "" && m.newest[r.key] == r.value
		if received[r.price] || r.excused && !failedBack {
			continue
		}
		if age := began.Sub(r.writtenAt); m.maxLag == 0 || age < m.maxLag/2 {
			return 0, fmt.Errorf("got no record %v, which is %v old, want compaction to wait for the group", r.price, age)
		}
		missed = append(missed, r.price)
	}
	if uint64(len(missed)) > counted {
		return 0, fmt.Errorf("got a loss of %d records, want it to count all of %v", counted, missed)
	}
	return len(missed), nil
}

func (f *failover) createPriceGroups() {
	s := f.primary
	s.within(syncLimit, "create the native group", func(ctx context.Context) error {
		_, _, err := s.client.Group(clientName(pricesStream), pricesGroup).CreateWith(ctx, client.GroupConfig{Start: new(client.Earliest())})
		return err
	})
	if !f.prices.hasKafkaGroup() {
		return
	}
	s.within(syncLimit, "create the Kafka group", func(ctx context.Context) error {
		member := kafkatest.Member{Client: s.kafkaClient(), Group: pricesGroup}
		defer member.Close()
		return member.Commit(ctx, kafkatest.Partition{Topic: pricesStream}, 0)
	})
}

// awaitCopiedGroups waits until the standby has the groups. After a failover, compaction cannot wait for an absent group.
func (f *failover) awaitCopiedGroups() {
	want := 1
	if f.prices.hasKafkaGroup() {
		want++
	}
	f.primary.other.require("copy the groups of "+pricesStream, func(ctx context.Context, a *admin.Client) error {
		list, err := a.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Stream: pricesStream})
		if err == nil && len(list.Groups) != want {
			err = fmt.Errorf("got %+v, want %d groups", list.Groups, want)
		}
		return err
	})
}

// consumePrices runs the groups' workers in production until they have received, or counted as lost, all that they are due.
func (f *failover) consumePrices() {
	for _, shard := range f.primary.lookUp(pricesStream).Shards {
		if shard.Compaction.RemovedBytes > 0 {
			f.note(sawCompaction)
		}
		if strings.Contains(shard.Compaction.Detail, "waiting for consumer group") {
			f.note(sawWaitingCompaction)
		}
	}
	f.primary.logf("consume %d records of %s", len(f.prices.unconsumed), pricesStream)
	f.consumeNatively()
	if f.prices.hasKafkaGroup() {
		f.consumeWithKafka()
	}
	f.prices.unconsumed = nil
}

func (f *failover) consumeNatively() {
	s, m := f.primary, &f.prices
	group, received, began := s.client.Group(clientName(pricesStream), pricesGroup), map[price]bool{}, time.Now()
	earlier := min(m.counted, f.countedLoss()) // a failover can reset the count
	s.within(syncLimit, "the native group in "+s.label, func(ctx context.Context) error {
		for shard := range m.shards {
			if err := drainGroup(ctx, group, shard, received); err != nil {
				return err
			}
		}
		m.counted = f.countedLoss()
		missed, err := m.checkConsumed(received, m.counted-min(earlier, m.counted), began)
		if missed > 0 {
			f.note(sawCountedGroupLoss)
		}
		return err
	})
}

// countedLoss returns the native group's loss as `felix group list` shows it.
func (f *failover) countedLoss() (lost uint64) {
	f.primary.require("list the group", func(ctx context.Context, a *admin.Client) error {
		list, err := a.ConsumerGroups(ctx, admin.ConsumerGroupQuery{Stream: pricesStream, Group: pricesGroup})
		if err != nil {
			return err
		}
		if len(list.Groups) != 1 || list.MissingShards > 0 {
			return fmt.Errorf("got %+v, want one group with all shards", list)
		}
		lost = list.Groups[0].Lost
		return nil
	})
	return lost
}

func drainGroup(ctx context.Context, group *client.Group, shard uint32, received map[price]bool) error {
	for {
		deliveries, err := group.Poll(ctx, shard, client.PollOptions{MaxRecords: 100, Metadata: true})
		if len(deliveries) == 0 {
			return err
		}
		for _, d := range deliveries {
			received[price{string(d.Metadata.Key), string(d.Payload)}] = true
			if err := group.Ack(ctx, d); err != nil {
				return err
			}
		}
	}
}

func (f *failover) consumeWithKafka() {
	s, received, began := f.primary, map[price]bool{}, time.Now()
	member := &kafkatest.Member{Client: s.kafkaClient(), Group: pricesGroup}
	s.within(syncLimit, "the Kafka group in "+s.label, func(ctx context.Context) error {
		defer member.Close()
		for shard := range f.prices.shards {
			if err := drainPartition(ctx, member, kafkatest.Partition{Topic: pricesStream, Index: int32(shard)}, received); err != nil {
				return err
			}
		}
		_, err := f.prices.checkConsumed(received, 0, began)
		return err
	})
	f.note(sawCompleteKafkaGroup)
}

func drainPartition(ctx context.Context, member *kafkatest.Member, p kafkatest.Partition, received map[price]bool) error {
	for {
		offset, err := member.Committed(ctx, p)
		if err != nil {
			return err
		}
		records, _, err := member.Fetch(ctx, p, max(offset, 0), 0)
		if len(records) == 0 {
			return err
		}
		for _, r := range records {
			received[price{string(r.Key), string(r.Value)}] = true
		}
		if err := member.Commit(ctx, p, records[len(records)-1].Offset+1); err != nil {
			return err
		}
	}
}
