package postgres

import (
	"errors"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestKafkaClientsUsePostgresStreamsWithoutIdempotence(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	b := startBroker(t, func(c *broker.Config) { c.Kafka = &broker.Kafka{Listen: "127.0.0.1:0"} })
	topic := b.create(d).Spec.Stream
	newClient := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.KafkaAddr().String()), kgo.DefaultProduceTopic(topic))...)
		testkit.Must(t, err)
		t.Cleanup(cl.Close)
		return cl
	}
	if err := newClient().ProduceSync(bounded(t), kgo.StringRecord("idempotent")).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Fatalf("an idempotent batch: got %v, want INVALID_RECORD", err)
	}
	cl := newClient(kgo.DisableIdempotentWrite(), kgo.ConsumeTopics(topic))
	var highest *kgo.Record
	for _, value := range []string{"first", "second"} {
		testkit.Must(t, cl.ProduceSync(bounded(t), kgo.KeyStringRecord("key", value)).FirstErr())
		fetches := cl.PollFetches(bounded(t))
		if got := fetches.Records(); len(got) != 1 || string(got[0].Key) != "key" || string(got[0].Value) != value {
			t.Fatalf("got %v and error %v, want the record %q", got, fetches.Err(), value)
		}
		if r := fetches.Records()[0]; highest == nil || r.Timestamp.After(highest.Timestamp) {
			highest = r
		}
		at := highest.Timestamp.UnixMilli()
		for target, want := range map[int64][2]int64{-3: {highest.Offset, at}, at: {highest.Offset, at}, at + 1: {-1, -1}} {
			resp, err := (&kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: target}}},
			}}).RequestWith(bounded(t), cl)
			testkit.Must(t, err)
			if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || [2]int64{p.Offset, p.Timestamp} != want {
				t.Errorf("search for time %d: got %+v, want offset and timestamp %d", target, p, want)
			}
		}
	}
}

func TestKafkaOffsetsAreNotStoredInASharedDatabase(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	b.create(newDatabase(t))
	name := nameOf(orders)
	ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: name.Tenant, Namespace: name.Namespace, Stream: name.Stream}, Group: "g"}
	response, err := b.client.Request(bounded(t), &wire.KafkaOffsetCommit{GroupRef: ref}, nil)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != wire.ReasonNotDurable {
		t.Errorf("got %+v, %v", response, err)
	}
}

func TestKafkaKeysNeedASchemaThatStoresThem(t *testing.T) {
	t.Parallel()
	d := newDatabaseOf(t, shared, false)
	released, err := os.ReadFile("../../../broker/pglog/migrations/0001_streams.sql")
	testkit.Must(t, err)
	exec(t, d.connect(), string(released)+"INSERT INTO felix.schema_versions VALUES (1, 1)")
	b := startBroker(t, func(c *broker.Config) { c.Kafka = &broker.Kafka{Listen: "127.0.0.1:0"} })
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.KafkaAddr().String()), kgo.DefaultProduceTopic(b.create(d).Spec.Stream), kgo.DisableIdempotentWrite())
	testkit.Must(t, err)
	defer cl.Close()
	if err := cl.ProduceSync(bounded(t), kgo.KeyStringRecord("key", "a")).FirstErr(); err == nil || kerr.IsRetriable(err) || !errors.As(err, new(*kerr.Error)) {
		t.Errorf("a record with a key: %v", err)
	}
	if r, err := cl.ProduceSync(bounded(t), kgo.StringRecord("b")).First(); err != nil || r.Offset != 0 {
		t.Errorf("a record without a key: %+v, %v", r, err)
	}
}

// Without notifications and polls, the broker is in the position of one whose tailer lags behind another broker's.
func TestKafkaFetchAheadOfTheTailerIsInRange(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	b := startBroker(t, withoutListen, func(c *broker.Config) { c.Kafka = &broker.Kafka{Listen: "127.0.0.1:0"} })
	topic := b.create(d).Spec.Stream
	b.awaitFirstPoll()
	c := d.connect()
	appendTo(t, c, "read through another broker")
	next := int64(appendTo(t, c, "unread"))
	fetch := func(offset int64) kgo.Fetches {
		cl, err := kgo.NewClient(kgo.SeedBrokers(b.KafkaAddr().String()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}))
		testkit.Must(t, err)
		defer cl.Close()
		return cl.PollFetches(bounded(t))
	}
	if got := fetch(next); got.NumRecords() != 1 || string(got.Records()[0].Value) != "unread" {
		t.Errorf("got %v and error %v, want the unread record", got.Records(), got.Err())
	}
	if err := fetch(next + 2).Err(); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("beyond the database's end: %v", err)
	}
}
