package featuretable

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
)

// kafkaClients starts with a batch of an idempotent producer, a group's commit, and a connection that has fetched.
func kafkaClients(v *view) []cell {
	c := &kafkatest.Client{User: simcluster.Tenant, Token: v.cluster.Token, Dial: func(ctx context.Context) (net.Conn, error) {
		return v.cluster.Net.Host(simcluster.ClientHost).DialContext(ctx, "tcp", v.node().Config.Kafka.Listen)
	}}
	v.t.Cleanup(c.Close)
	group, first := &kafkatest.Member{Client: c, Group: "kafka-" + v.name}, v.partition(0)
	batch := kafkatest.Batch{Producer: int64(v.serial), Records: []kafkatest.Record{{Value: []byte(v.unique(0)), TimeMillis: 1_700_000_000_000}}}
	produce := func() int64 {
		return retryKafka(v, func(ctx context.Context) ([]int64, error) { return c.Produce(ctx, first, batch) })[0]
	}
	sent := pause()
	offset := produce()
	v.published(v.dataSet, 0, record{Offset: uint64(offset), Payload: string(batch.Records[0].Value), sent: sent})
	retryKafka(v, func(ctx context.Context) (any, error) { return nil, group.Commit(ctx, first, offset) })
	recreated := false
	fetches := func() {
		v.eachShard(func(shard uint32, want []record) {
			var got []record
			for _, r := range v.fetchAll(c, shard) {
				if got = append(got, record{Offset: uint64(r.Offset), Payload: string(r.Value)}); shard == 0 && r.Offset == offset && r.TimeMillis != batch.Records[0].TimeMillis {
					v.Errorf("the producer's time became %d", r.TimeMillis)
				}
			}
			v.wantRecords(shard, got, want)
			v.wantOutOfRange(c, shard, recreated)
		})
	}
	fetches()
	wantCommit := func(want int64) {
		if got := retryKafka(v, func(ctx context.Context) (int64, error) { return group.Committed(ctx, first) }); got != want {
			v.Errorf("the group's offset is %d, want %d", got, want)
		}
	}
	deduplicates := func() {
		if got := produce(); got != offset {
			v.Errorf("the repeated batch has offset %d, want %d", got, offset)
		}
	}
	return []cell{
		on(func() { deduplicates(); fetches(); wantCommit(offset) }, addShards, restore, failover, drain),
		// A shard may forget a producer whose records it has removed.
		on(func() { fetches(); wantCommit(offset) }, trim, ageLimit, sizeLimit, trimInGap),
		on(func() { recreated = true; fetches(); wantCommit(-1) }, recreate, recreateMore, recreateFewer),
	}
}

func (v *view) partition(shard uint32) kafkatest.Partition {
	return kafkatest.Partition{Topic: v.stream.Name, Index: int32(shard)}
}

// retryKafka repeats a request after the errors that Kafka clients retry.
func retryKafka[T any](v *view, request func(context.Context) (T, error)) T {
	v.Helper()
	for ctx := v.ctx(); ; time.Sleep(100 * time.Millisecond) {
		if result, err := request(ctx); !kafkatest.Retriable(err) || ctx.Err() != nil {
			testkit.Must(v, err)
			return result
		}
	}
}

// fetchAll returns the records from the earliest offset to the latest, which must directly follow the last record.
func (v *view) fetchAll(c *kafkatest.Client, shard uint32) (all []kafkatest.Record) {
	v.Helper()
	p := v.partition(shard)
	next := retryKafka(v, func(ctx context.Context) (int64, error) { return c.ListOffset(ctx, p, kafkatest.Earliest) })
	end := retryKafka(v, func(ctx context.Context) (int64, error) { return c.ListOffset(ctx, p, kafkatest.Latest) })
	for next != end {
		records := retryKafka(v, func(ctx context.Context) ([]kafkatest.Record, error) {
			records, _, err := c.Fetch(ctx, p, next, 5*time.Second)
			return records, err
		})
		if len(records) == 0 {
			v.Fatalf("shard %d has no record from offset %d to the latest offset %d", shard, next, end)
		}
		all, next = append(all, records...), records[len(records)-1].Offset+1
	}
	return all
}

func (v *view) wantOutOfRange(c *kafkatest.Client, shard uint32, recreated bool) {
	v.Helper()
	for _, offset := range v.goneOffsets(shard) {
		rejected := retryKafka(v, func(ctx context.Context) (bool, error) {
			_, _, err := c.Fetch(ctx, v.partition(shard), int64(offset), 0)
			if errors.Is(err, kerr.OffsetOutOfRange) {
				return true, nil
			}
			return false, err
		})
		if want := !recreated || offset > 0; rejected != want { // offset 0 is the start of a recreated topic
			v.Errorf("fetch the removed offset %d of shard %d: got rejected %t, want %t", offset, shard, rejected, want)
		}
	}
}
