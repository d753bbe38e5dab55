package sim

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// deliverAheadOfLeader returns the offset of a record that a follower has delivered and the leader applies only later.
func (z *zoned) deliverAheadOfLeader(write func(payload []byte) error) uint64 {
	z.publish(1, 0)
	sub, err := z.clientNear(z.follower).Subscribe(z.t.Context(), clientName("s"), client.SubscribeConfig{})
	testkit.Must(z.t, err)
	z.awaitServed(z.follower, 1)

	_, release := z.leader.Disk().Hold(faultfs.OpWrite, inShard)
	hold := time.AfterFunc(300*time.Millisecond, release)
	// The second entry tells the follower that the first is committed. A smaller one would wait for the first.
	for _, size := range []int{1, 256 << 10} {
		z.load.readers.Go(func() {
			if err := write(make([]byte, size)); err != nil && z.t.Context().Err() == nil {
				z.t.Errorf("write %d bytes: got %v, want no error", size, err)
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	e, err := sub.Next(z.t.Context())
	if testkit.Must(z.t, err); !hold.Reset(100 * time.Millisecond) {
		z.t.Fatal("delivery by the follower: got it after the leader's write, want it before")
	}
	return e.Offset
}

func (z *zoned) publishPayload(payload []byte) error {
	_, err := z.load.client.Publish(z.t.Context(), clientName("s"), client.Message{Payload: payload})
	return err
}

func TestSlowLeaderAcceptsADeliveredOffset(t *testing.T) {
	testkit.Long(t)
	for name, use := range map[string]func(*zoned, uint64) error{
		"subscribe": func(z *zoned, offset uint64) error {
			_, err := z.clientNear(z.leader).Subscribe(z.t.Context(), clientName("s"), client.SubscribeConfig{Start: client.At(offset)})
			return err
		},
		"read": func(z *zoned, offset uint64) error {
			_, _, err := z.leader.Client().Read(z.t.Context(), clientName("s"), client.ReadConfig{From: offset})
			return err
		},
		"trim": func(z *zoned, offset uint64) error {
			_, err := z.leader.Client().Trim(z.t.Context(), clientName("s"), client.Trim{Before: offset})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateZones(t, func(z *zoned) {
				next := z.deliverAheadOfLeader(z.publishPayload) + 1
				if err := use(z, next); err != nil {
					z.t.Errorf("%s at offset %d: got %v, want no error", name, next, err)
				}
			})
		})
	}
}

func TestSlowLeaderReturnsTheStateOfADeliveredCommit(t *testing.T) {
	simulateZones(t, func(z *zoned) {
		ctx, entity := z.t.Context(), []byte("entity")
		delivered := z.deliverAheadOfLeader(func(event []byte) error {
			_, err := z.load.client.Commit(ctx, clientName("s"), client.Commit{EntityKey: entity, Event: event, Changes: []client.StateChange{{Key: "k", Value: []byte("v")}}})
			return err
		})
		if got, err := z.leader.Client().State(ctx, clientName("s"), entity, "k"); err != nil || got.Version < delivered {
			z.t.Errorf("read the state: got version %d and error %v, want at least version %d", got.Version, err, delivered)
		}
	})
}

func simulateKafkaZones(t *testing.T, test func(*zoned, *kgo.Client)) {
	simulateZones(t, func(z *zoned) {
		c, err := kgo.NewClient(
			kgo.SeedBrokers(z.leader.Config.Kafka.Listen), kgo.Dialer(z.c.Net.Host("admin").DialContext),
			kgo.SASL(plain.Auth{User: simcluster.Tenant, Pass: z.c.Token}.AsMechanism()),
		)
		testkit.Must(z.t, err)
		defer c.Close()
		test(z, c)
	}, simcluster.WithKafka, func(c *broker.Config) { c.Kafka.Advertise = c.Kafka.Listen })
}

// latestOffsets sends one request for the first partitions of a topic.
func (z *zoned) latestOffsets(c *kgo.Client, topic string, partitions int32) []kmsg.ListOffsetsResponseTopicPartition {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for i := range partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: i, Timestamp: -1})
	}
	resp, err := req.RequestWith(z.t.Context(), c.SeedBrokers()[0])
	testkit.Must(z.t, err)
	return resp.Topics[0].Partitions
}

func TestSlowLeaderListsAnEndAfterDeliveredRecords(t *testing.T) {
	simulateKafkaZones(t, func(z *zoned, c *kgo.Client) {
		delivered := z.deliverAheadOfLeader(z.publishPayload)
		if got := z.latestOffsets(c, "s", 1)[0]; got.Offset <= int64(delivered) {
			z.t.Errorf("list the latest offset: got %+v, want an offset above %d", got, delivered)
		}
	})
}

func TestListOffsetsWaitsOnceForASlowLeader(t *testing.T) {
	simulateKafkaZones(t, func(z *zoned, c *kgo.Client) {
		z.publish(1, 0)
		_, release := z.leader.Disk().Hold(faultfs.OpWrite, inShard)
		time.AfterFunc(3*time.Second, release)
		z.load.readers.Go(func() { _ = z.publishPayload([]byte("x")) }) // only its delay matters
		time.Sleep(20 * time.Millisecond)
		for i := range 3 {
			if got := z.latestOffsets(c, "s", 1)[0]; got.ErrorCode == 0 {
				z.t.Errorf("list the latest offset, request %d: got %+v, want an error before the disk recovers", i, got)
			}
		}
		time.Sleep(5 * time.Second)
		if got := z.latestOffsets(c, "s", 1)[0]; got.ErrorCode != 0 {
			z.t.Errorf("list the latest offset after the disk recovered: got %+v, want no error", got)
		}
	})
}

func TestDistantLeaderListsManyLatestOffsets(t *testing.T) {
	testkit.Long(t)
	simulateKafkaZones(t, func(z *zoned, c *kgo.Client) {
		const partitions = 200
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "wide", NumPartitions: partitions, ReplicationFactor: 3}}
		_, err := create.RequestWith(z.t.Context(), c)
		testkit.Must(z.t, err)
		z.settle()
		for _, n := range []*simcluster.Node{z.follower, z.other} {
			z.c.Net.Delay(z.leader.Name, n.Name, 60*time.Millisecond, 0)
		}
		began := time.Now()
		for _, got := range z.latestOffsets(c, "wide", partitions) {
			if got.ErrorCode != 0 || got.Offset < 0 {
				z.t.Fatalf("list the latest offsets: got %+v, want an offset", got)
			}
		}
		if took := time.Since(began); took > time.Second {
			z.t.Errorf("list the latest offsets: took %v of simulated time, want shared confirmations within 1s", took)
		}
	})
}

func TestSlowLeaderDeletesAllDeliveredRecords(t *testing.T) {
	simulateKafkaZones(t, func(z *zoned, c *kgo.Client) {
		delivered := z.deliverAheadOfLeader(z.publishPayload)
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "s", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
		resp, err := req.RequestWith(z.t.Context(), c)
		testkit.Must(z.t, err)
		if got := resp.Topics[0].Partitions[0]; got.LowWatermark <= int64(delivered) {
			z.t.Errorf("delete all records: got %+v, want a low watermark above %d", got, delivered)
		}
	})
}
