package postgres

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"felix.dev/felix/broker"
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
	for _, value := range []string{"first", "second"} {
		testkit.Must(t, cl.ProduceSync(bounded(t), kgo.KeyStringRecord("key", value)).FirstErr())
		fetches := cl.PollFetches(bounded(t))
		if got := fetches.Records(); len(got) != 1 || string(got[0].Key) != "key" || string(got[0].Value) != value {
			t.Fatalf("got %v and error %v, want the record %q", got, fetches.Err(), value)
		}
	}
}
