package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	orderConsumers = 3 // each reads every partition
	orderKeys      = 100_000
	stampDigits    = 19 // a value starts with the time at which it was due, in decimal Unix nanoseconds
)

// orderDocuments returns JSON documents of about 1 KiB. There are too many for a batch to contain one twice.
var orderDocuments = sync.OnceValue(func() [][]byte {
	random, documents := rand.New(rand.NewPCG(1, 2)), make([][]byte, 50_000)
	for i := range documents {
		doc := fmt.Appendf(nil, `{"order_id":"%016x%016x","customer_id":%d,"status":"confirmed","items":`, random.Uint64(), random.Uint64(), random.IntN(1e7))
		for _, separator := range "[,,,,,," {
			doc = fmt.Appendf(doc, `%c{"sku":"SKU-%07d","quantity":%d,"unit_price":%d.%02d,`, separator, random.IntN(1e7), 1+random.IntN(5), random.IntN(200), random.IntN(100))
			doc = fmt.Appendf(doc, `"currency":"EUR","warehouse":"eu-central-%d","gift_wrap":false,"lot":"%08x"}`, random.IntN(4), random.Uint32())
		}
		documents[i] = append(doc, "]}"...)
	}
	return documents
})

// orderLoad is one producer and its consumers.
type orderLoad struct {
	ctx       context.Context
	fail      context.CancelCauseFunc
	rate      int
	producer  *kgo.Client
	consumers [orderConsumers]orderConsumer
}

// orderConsumer collects the deliveries of one run.
type orderConsumer struct {
	fetchedBytes atomic.Int64

	mu           sync.Mutex
	latencies    []time.Duration
	payloadBytes int
}

type orderResult struct {
	records, payloadBytes int
	fetchedBytes          int64
	elapsed               time.Duration
	latencies             []time.Duration
}

// connectOrders starts the clients, which run until the topic is deleted.
func connectOrders(ctx context.Context, t *kafkaTopic, partitions int, w replicatedWorkload) (l *orderLoad, err error) {
	l = &orderLoad{rate: w.rate}
	l.ctx, l.fail = context.WithCancelCause(ctx)
	l.producer, err = t.newClient(kgo.DefaultProduceTopic(t.name), kgo.ProducerBatchCompression(w.codec), kgo.ProducerLinger(5*time.Millisecond),
		kgo.UnknownTopicRetries(-1))
	if err != nil {
		return nil, err
	}
	for i := range l.consumers {
		client, err := t.newClient(kgo.ConsumeTopics(t.name), kgo.WithHooks(&l.consumers[i]))
		if err != nil {
			return nil, err
		}
		t.consumers.Go(func() {
			newest := make([]int64, partitions)
			for l.ctx.Err() == nil {
				if err := l.consumers[i].receive(client.PollFetches(l.ctx), newest); err != nil {
					l.fail(err)
				}
			}
		})
	}
	return l, nil
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (c *orderConsumer) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	c.fetchedBytes.Add(int64(bytes))
}

// receive counts the records of one poll. newest has each partition's last stamp, which reveals duplicates and reordering.
func (c *orderConsumer) receive(fetches kgo.Fetches, newest []int64) error {
	now := time.Now().UnixNano()
	c.mu.Lock()
	defer c.mu.Unlock()
	for r := range fetches.RecordsAll() {
		stamp, err := strconv.ParseInt(string(r.Value[:min(len(r.Value), stampDigits)]), 10, 64)
		if err != nil || stamp <= newest[r.Partition] {
			return fmt.Errorf("partition %d, offset %d: got %.30q, want a stamp after %d", r.Partition, r.Offset, r.Value, newest[r.Partition])
		}
		newest[r.Partition] = stamp
		c.latencies = append(c.latencies, time.Duration(now-stamp))
		c.payloadBytes += len(r.Value)
	}
	return fetches.Err()
}

// collect moves the consumer's results to r, and reports true, once it has received exactly the produced records.
func (c *orderConsumer) collect(r *orderResult) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.latencies) != r.records || c.payloadBytes != r.payloadBytes {
		return false
	}
	r.latencies = append(r.latencies, c.latencies...)
	r.fetchedBytes += c.fetchedBytes.Swap(0)
	c.latencies, c.payloadBytes = c.latencies[:0], 0
	return true
}

// run produces for the given time, and returns when every consumer has every record.
func (l *orderLoad) run(duration time.Duration) (r orderResult, _ error) {
	promise := func(_ *kgo.Record, err error) {
		if err != nil {
			l.fail(err)
		}
	}
	documents, keys := orderDocuments(), rand.New(rand.NewPCG(3, 4))
	start := time.Now()
	for due := time.Duration(0); due < duration && l.ctx.Err() == nil; r.records++ {
		if l.rate == 0 {
			due = max(due+1, time.Since(start))
		} else { // a late record keeps its scheduled time, so that its latency includes the stall
			due += time.Second / time.Duration(l.rate)
			time.Sleep(due - time.Since(start))
		}
		doc := documents[r.records%len(documents)]
		value := append(strconv.AppendInt(make([]byte, 0, stampDigits+len(doc)), start.Add(due).UnixNano(), 10), doc...)
		r.payloadBytes += len(value)
		l.producer.Produce(l.ctx, &kgo.Record{Key: strconv.AppendInt(nil, keys.Int64N(orderKeys), 10), Value: value}, promise)
	}
	promise(nil, l.producer.Flush(l.ctx))
	for i := range l.consumers {
		promise(nil, pollUntil("a consumer to receive every record", func() bool { return l.ctx.Err() != nil || l.consumers[i].collect(&r) }))
	}
	r.elapsed = time.Since(start)
	return r, context.Cause(l.ctx)
}
