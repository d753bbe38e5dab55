//go:build scaling

package scaling

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
)

const partitionsPerTopic = 50

func createTopics(e *env) {
	e.each(e.grownTo/partitionsPerTopic, e.size/partitionsPerTopic, func(i int) error {
		return e.create(numbered("topic", i), admin.StreamSpec{Durability: "Durable", Shards: partitionsPerTopic})
	})
}

func (e *env) dialKafka(options ...kgo.Opt) *kgo.Client {
	login := plain.Auth{User: devcluster.Tenant, Pass: e.Token}
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(e.Brokers[0].Kafka.Listen), kgo.SASL(login.AsMechanism()))...)
	testkit.Must(e.t, err)
	e.t.Cleanup(c.Close)
	return c
}

// consumeKafkaRecord produces to the partitions of one topic in turn. The consumer reads all topics.
func consumeKafkaRecord(e *env) operation {
	var topics []string
	for i := range e.size / partitionsPerTopic {
		topics = append(topics, numbered("topic", i).Name)
	}
	producer := e.dialKafka(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	consumer := e.dialKafka(kgo.ConsumeTopics(topics...))
	next := 0
	return func(ctx context.Context) error {
		next++
		sent := &kgo.Record{Topic: topics[0], Partition: int32(next % partitionsPerTopic), Value: payload}
		if err := producer.ProduceSync(ctx, sent).FirstErr(); err != nil {
			return err
		}
		for {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return fmt.Errorf("consume %d partitions: %w", e.size, err)
			}
			for _, r := range fetches.Records() {
				if r.Topic == sent.Topic && r.Partition == sent.Partition && r.Offset == sent.Offset {
					return nil
				}
			}
		}
	}
}
