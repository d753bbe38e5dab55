package kafka_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
)

func TestCaughtUpFetchSurvivesTheExpiryOfATrimRecord(t *testing.T) {
	t.Parallel()
	t.Run("standalone", func(t *testing.T) { fetchAfterExpiredTrim(t, "relay", "n1") })
	t.Run("cluster", func(t *testing.T) { fetchAfterExpiredTrim(t, "relay", "n1", "n2", "n3") })
}

func fetchAfterExpiredTrim(t *testing.T, nodes ...string) {
	t.Helper()
	simulate(t, len(nodes)-1, func(t *testing.T, f *fixture) {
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
