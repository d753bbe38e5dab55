package clients

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
)

const maxListOffsetsTime = 8500 * time.Millisecond

// listLatest requests the latest offsets of the partitions from first up to end.
func (c *rawConn) listLatest(name string, first, end int32) []kmsg.ListOffsetsResponseTopicPartition {
	topic := kmsg.ListOffsetsRequestTopic{Topic: name}
	for p := first; p < end; p++ {
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, Timestamp: -1})
	}
	return call[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{topic}}).Topics[0].Partitions
}

// loginBehindSlowLink connects to a relay whose upstream responds only after the first wait of a lookup has ended.
func (f *kafkaFixture) loginBehindSlowLink(topic string) *rawConn {
	f.AddRelay("relay", f.Nodes(), withKafka).Start()
	c := f.login("relay", f.Token)
	wantCode(c.t, c.listOffset(topic, -1).ErrorCode, nil)
	f.Net.Delay("n1", "relay", 2200*time.Millisecond, 0)
	return c
}

func TestListOffsetsOfManySlowPartitionsHasADeadline(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const partitions = 256
		f.createStream("orders", partitions)
		c := f.loginBehindSlowLink("orders")
		began := time.Now()
		got := c.listLatest("orders", 0, partitions)
		if took := time.Since(began); took > maxListOffsetsTime {
			t.Errorf("list offsets: took %v of simulated time, want at most %v", took, maxListOffsetsTime)
		}
		wantCode(t, got[partitions-1].ErrorCode, kerr.NotLeaderForPartition)
	})
}

func TestRetryListsTheLatestOffsetOfASteadilySlowLeader(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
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

func TestRetriedLookupsShareTheDeadlineOfListOffsets(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const concurrent, partitions = 64, 3*64 + 1 // the last lookup starts after 6.6 s
		f.createStream("orders", partitions)
		c := f.loginBehindSlowLink("orders")
		for first := int32(0); first < partitions; first += concurrent {
			for range 3 { // the lookup fails, a probe reaches the leader, and another confirms its mark
				wantCode(t, c.listLatest("orders", first, min(first+concurrent, partitions))[0].ErrorCode, kerr.NotLeaderForPartition)
				time.Sleep(3 * time.Second)
			}
		}
		began := time.Now()
		got := c.listLatest("orders", 0, partitions)
		if took := time.Since(began); took > maxListOffsetsTime {
			t.Errorf("list offsets: took %v of simulated time, want at most %v", took, maxListOffsetsTime)
		}
		wantCode(t, got[0].ErrorCode, nil)
		wantCode(t, got[partitions-1].ErrorCode, kerr.NotLeaderForPartition)

		// The last lookup was cut short, which is no outage. After one, this link would be too slow for the probe.
		f.Net.Delay("n1", "relay", 300*time.Millisecond, 0)
		time.Sleep(3 * time.Second)
		wantCode(t, c.listLatest("orders", partitions-1, partitions)[0].ErrorCode, nil)
	})
}
