package kafka_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// loginBehindSlowLink connects to a relay whose upstream responds only after the first wait of a lookup has ended.
func (f *fixture) loginBehindSlowLink(topic string) *rawConn {
	f.AddRelay("relay", f.Nodes(), withKafka).Start()
	c := f.login("relay", f.Token)
	wantCode(c.t, c.listOffset(topic, -1).ErrorCode, nil)
	f.Net.Delay("n1", "relay", 2200*time.Millisecond, 0)
	return c
}

func TestListOffsetsOfManySlowPartitionsHasADeadline(t *testing.T) {
	simulate(t, 1, func(t *testing.T, f *fixture) {
		const partitions = 256
		f.createStream("orders", partitions)
		c, topic := f.loginBehindSlowLink("orders"), kmsg.ListOffsetsRequestTopic{Topic: "orders"}
		for p := range int32(partitions) {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, Timestamp: -1})
		}
		began := time.Now()
		got := call[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{topic}})
		if took := time.Since(began); took > 12*time.Second {
			t.Errorf("list offsets: took %v of simulated time, want at most 12s", took)
		}
		wantCode(t, got.Topics[0].Partitions[partitions-1].ErrorCode, kerr.NotLeaderForPartition)
	})
}

func TestRetryListsTheLatestOffsetOfASteadilySlowLeader(t *testing.T) {
	simulate(t, 1, func(t *testing.T, f *fixture) {
		f.createStream("orders", 1)
		f.login("n1", f.Token).produce("orders", one("a"), nil)
		c := f.loginBehindSlowLink("orders")
		got := c.listOffset("orders", -1)
		wantCode(t, got.ErrorCode, kerr.NotLeaderForPartition)
		for began := time.Now(); got.ErrorCode != 0 && time.Since(began) < 30*time.Second; got = c.listOffset("orders", -1) {
			time.Sleep(time.Second)
		}
		equal(t, "latest offset", got.Offset, 1)
	})
}
