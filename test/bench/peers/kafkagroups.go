package main

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// A saturated fan-out produces saturatedBatch records at a time, while the slowest group is at most groupWindowBytes
	// behind. The window is the same as in the fan-out to 100 NATS subscribers.
	saturatedBatch   = 1000
	groupWindowBytes = 2 << 20
)

// kafkaGroups is a set of consumer groups with one member each, which all read one topic from its start.
type kafkaGroups struct {
	topic    *kafkaTopic
	received []atomic.Int64
	failed   chan error // has capacity for one error from each group
}

// consumerGroups is a workload of n groups and one producer of rate records a second. A rate of 0 saturates the groups.
func consumerGroups(n, rate int) func(context.Context, *kafkaTopic) (kafkaLoad, error) {
	return func(ctx context.Context, t *kafkaTopic) (kafkaLoad, error) {
		producer, err := t.newProducer(ctx)
		if err != nil {
			return nil, err
		}
		g := &kafkaGroups{topic: t, received: make([]atomic.Int64, n), failed: make(chan error, n)}
		for i := range n {
			member, err := t.newClient(kgo.ConsumerGroup(fmt.Sprintf("%s-%d", t.name, i)), kgo.ConsumeTopics(t.name))
			if err != nil {
				return nil, err
			}
			t.consumers.Go(func() { g.failed <- g.consume(ctx, member, &g.received[i]) })
		}
		return func(d time.Duration) (int, error) { return g.deliver(ctx, producer, rate, d) }, g.awaitLag(0)
	}
}

// consume verifies and counts records until the client fails or is closed.
func (g *kafkaGroups) consume(ctx context.Context, member *kgo.Client, received *atomic.Int64) error {
	for next := int64(0); ; received.Store(next) {
		fetches := member.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next || !bytes.Equal(r.Value, g.topic.value(next)) {
				return fmt.Errorf("a group expected record %d, and received another at offset %d", next, r.Offset)
			}
			next++
		}
	}
}

// deliver produces for about d. It returns the number of deliveries once every group has every record.
func (g *kafkaGroups) deliver(ctx context.Context, producer *kgo.Client, rate int, d time.Duration) (int, error) {
	batch := make([]*kgo.Record, saturatedBatch)
	if rate > 0 {
		batch = batch[:1]
	}
	sent := 0
	for start := time.Now(); time.Since(start) < d; sent += len(batch) {
		if rate > 0 {
			time.Sleep(time.Until(start.Add(time.Duration(sent) * time.Second / time.Duration(rate))))
		}
		if err := g.awaitLag(int64(groupWindowBytes / g.topic.recordBytes)); err != nil {
			return 0, err
		}
		for i := range batch {
			batch[i] = g.topic.nextRecord()
		}
		if err := producer.ProduceSync(ctx, batch...).FirstErr(); err != nil {
			return 0, err
		}
	}
	return sent * len(g.received), g.awaitLag(0)
}

// awaitLag waits until no group is more than limit records behind the producer.
func (g *kafkaGroups) awaitLag(limit int64) error {
	wanted, i := g.topic.produced.Load()-limit, 0
	err := pollUntil("the groups to receive their records", func() bool {
		for i < len(g.received) && g.received[i].Load() >= wanted {
			i++
		}
		return i == len(g.received) || len(g.failed) > 0
	})
	if len(g.failed) > 0 {
		return <-g.failed
	}
	return err
}
