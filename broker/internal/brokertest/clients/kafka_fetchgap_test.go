package clients

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestCaughtUpFetchSurvivesTheExpiryOfATrimRecord(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	t.Run("standalone", func(t *testing.T) { fetchAfterExpiredTrim(t, "relay", "n1") })
	t.Run("cluster", func(t *testing.T) { fetchAfterExpiredTrim(t, "relay", "n1", "n2", "n3") })
}

func fetchAfterExpiredTrim(t *testing.T, nodes ...string) {
	t.Helper()
	simulateKafka(t, len(nodes)-1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1, func(s *admin.StreamSpec) { s.Retention.MaxAge = admin.Duration(15 * time.Second) })
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		producer := f.login("n1", f.Token)
		next := producer.produce("t", one("old"), nil) + 1
		call[*kmsg.DeleteRecordsResponse](producer, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
		}})
		time.Sleep(time.Minute)
		equal(t, "oldest offset", producer.listOffset("t", -2).Offset, next+1)
		for _, node := range nodes {
			equal(t, node+": high watermark of the empty log", f.login(node, f.Token).fetch("t", next).HighWatermark, next)
		}
		producer.produce("t", one("new"), nil)
		for _, node := range nodes {
			c := f.login(node, f.Token)
			equal(t, node+": records", valuesOf(t, c.fetch("t", next)), "new")
			wantCode(t, c.fetch("t", next-1).ErrorCode, kerr.OffsetOutOfRange)
		}
	})
}

func TestCaughtUpReadersSurviveTheRemovalOfAGenerationStart(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		restartAll := func() {
			for _, n := range f.Members() {
				n.Stop()
				n.Start()
				f.AwaitInSync()
			}
		}
		f.createStream("t", 1)
		next := f.login("n1", f.Token).produce("t", one("old"), nil) + 1
		restartAll()
		producer := f.login("n1", f.Token)
		equal(t, "offset after the generation-start record", producer.produce("t", one("new"), nil), next+1)
		call[*kmsg.DeleteRecordsResponse](producer, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: next + 1}}},
		}})
		restartAll()
		equal(t, "oldest offset", f.login("n1", f.Token).listOffset("t", -2).Offset, next+1)
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		for _, n := range f.Nodes() {
			c := f.login(n.Name, f.Token)
			equal(t, n.Name+": records", valuesOf(t, c.fetch("t", next)), "new")
			wantCode(t, c.fetch("t", next-1).ErrorCode, kerr.OffsetOutOfRange)
			wantNativeResume(t, n.Client(), uint64(next))
		}
	})
}

func wantNativeResume(t *testing.T, c *client.Client, next uint64) {
	t.Helper()
	name := client.Stream{Namespace: "default", Name: "t"}
	sub, err := c.Subscribe(t.Context(), name, client.SubscribeConfig{Start: client.At(next)})
	testkit.Must(t, err)
	defer sub.Close()
	e, err := sub.Next(t.Context())
	if err != nil || string(e.Payload) != "new" || e.Gap != 0 {
		t.Errorf("subscribed at %d: %+v, %v", next, e, err)
	}
	if page, _, err := c.Read(t.Context(), name, client.ReadConfig{From: next}); err != nil || len(page) != 1 {
		t.Errorf("read from %d: %+v, %v", next, page, err)
	}
	if _, err := c.Subscribe(t.Context(), name, client.SubscribeConfig{Start: client.At(next - 1)}); !errors.Is(err, client.ErrTooOld) {
		t.Errorf("subscribed at a removed event: %v", err)
	}
}

func TestFetchFromZeroReadsARecreatedTopic(t *testing.T) {
	t.Parallel()
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) { simulateKafka(t, brokers, testFetchFromZero) })
	}
}

func testFetchFromZero(t *testing.T, f *kafkaFixture) {
	f.createStream("t", 1)
	producer := f.login("n1", f.Token)
	old := producer.produce("t", newBatch([]string{"old", "old"}), nil)
	wantCode(t, producer.deleteTopic("t"), nil)
	f.createStream("t", 1)
	f.AddRelay("relay", f.Nodes(), withKafka).Start()
	time.Sleep(time.Second)
	consumers := make(map[string]*rawConn)
	for _, n := range f.Nodes() {
		consumers[n.Name] = f.login(n.Name, f.Token)
		empty := consumers[n.Name].fetch("t", 0)
		wantCode(t, empty.ErrorCode, nil)
		equal(t, n.Name+": high watermark of the empty topic", empty.HighWatermark, 0)
	}
	first := producer.produce("t", newBatch([]string{"a", "b"}), nil)
	for node, c := range consumers {
		equal(t, node+": records", valuesOf(t, c.fetch("t", 0)), "a b")
		wantCode(t, c.fetch("t", old+1).ErrorCode, kerr.OffsetOutOfRange) // a position in the deleted topic
	}
	call[*kmsg.DeleteRecordsResponse](producer, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: first + 1}}},
	}})
	for _, c := range consumers {
		wantCode(t, c.fetch("t", 0).ErrorCode, kerr.OffsetOutOfRange)
	}
}

func TestRelayDoesNotServeTrimmedRecordsToAPausedConsumer(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("trimmed", 1)
		f.createStream("kept", 1)
		f.AddRelay("relay", f.Nodes(), withKafka).Start()
		producer, consumer := f.login("n1", f.Token), f.login("relay", f.Token)
		for _, topic := range []string{"trimmed", "kept"} {
			producer.produce(topic, one("first"), nil)
			equal(t, topic+": records before the pause", valuesOf(t, consumer.fetch(topic, 0)), "first")
			producer.produce(topic, one("second"), nil)
		}
		call[*kmsg.DeleteRecordsResponse](producer, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "trimmed", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
		}})
		time.Sleep(2 * time.Second)
		wantCode(t, consumer.fetch("trimmed", 1).ErrorCode, kerr.OffsetOutOfRange)

		f.Net.CutOneWay("relay", "n1")
		equal(t, "cached records during an outage", valuesOf(t, consumer.fetch("kept", 1)), "second")
	})
}
