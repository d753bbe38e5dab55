package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// stamped returns a batch with one record for each timestamp. Timestamps with the same last digit have the same key.
func stamped(times []int64, change ...func(*kmsg.RecordBatch)) []byte {
	return newBatch(nil, append([]func(*kmsg.RecordBatch){func(b *kmsg.RecordBatch) {
		b.NumRecords, b.LastOffsetDelta, b.FirstTimestamp = int32(len(times)), int32(len(times)-1), times[0]
		for i, at := range times {
			r := kmsg.Record{OffsetDelta: int32(i), TimestampDelta64: at - times[0], Key: fmt.Append(nil, at%10), Value: make([]byte, 300)}
			r.Length = int32(len(r.AppendTo(nil)) - 1)
			b.Records = r.AppendTo(b.Records)
		}
	}}, change...)...)
}

// wantSearchesMatchFetch compares searches around every timestamp with the fetched records.
func (c *rawConn) wantSearchesMatchFetch(step, topic string, count int) {
	c.t.Helper()
	var records []*kgo.Record
	for next, end := c.listOffset(topic, -2).Offset, c.listOffset(topic, -1).Offset; next < end; {
		var p kgo.FetchPartition
		p, next = kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: next}, new(c.fetch(topic, next)), kafkatest.Decompressor{}, nil)
		testkit.Must(c.t, p.Err)
		records = append(records, p.Records...)
	}
	equal(c.t, step+": records of "+topic, len(records), count)
	targets := []int64{0, -3}
	for _, r := range records {
		targets = append(targets, max(r.Timestamp.UnixMilli(), 0), r.Timestamp.UnixMilli()+1)
	}
	for _, target := range targets {
		want := [3]int64{0, -1, -1}
		for _, r := range records {
			if at := r.Timestamp.UnixMilli(); target == -3 && at > want[2] || target >= 0 && at >= target && want[1] < 0 {
				want = [3]int64{0, r.Offset, at}
			}
		}
		p := c.listOffset(topic, target)
		equal(c.t, fmt.Sprintf("%s: code, offset and timestamp for %d in %s", step, target, topic), [3]int64{int64(p.ErrorCode), p.Offset, p.Timestamp}, want)
	}
}

func TestSearchByTimeUsesFetchedTimestamps(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		const future = 9_000_000_000_000
		f.AddRelay("relay", f.Members(), withKafka).Start()
		c, native, topics := f.login("n1", f.Token), f.Node("n1").Client(), []string{"Quorum", "Durable", "Memory"}
		for _, topic := range topics {
			f.createStream(topic, 1, func(s *admin.StreamSpec) { s.Durability = topic })
			c.wantSearchesMatchFetch("empty", topic, 0)
			c.produce(topic, stamped([]int64{-1, 60, 21}, withZstd), nil)
			c.produce(topic, stamped([]int64{42, 73, 54}), nil)
			publisher, err := native.NewPublisher(client.Stream{Namespace: "default", Name: topic}, client.PublisherConfig{})
			testkit.Must(t, err)
			pending, err := publisher.Publish(t.Context(), client.Message{Payload: []byte("native")})
			testkit.Must(t, err)
			_, err = pending.Wait(t.Context())
			testkit.Must(t, err)
			c.produce(topic, stamped([]int64{future + 5, future + 6, 86, 13}, withZstd), nil)
			for _, n := range f.Nodes() {
				f.loginAs(n.Name, "kgo").wantSearchesMatchFetch(n.Name, topic, 11)
			}
		}
		for _, topic := range topics[:2] {
			call[*kmsg.DeleteRecordsResponse](c, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: c.listOffset(topic, 60).Offset + 1}}},
			}})
			c.wantSearchesMatchFetch("trimmed", topic, 9)
			_, err := f.Node("n1").Admin().UpdateStream(t.Context(), topicName(topic), admin.StreamChange{
				Compaction: &admin.Compaction{Enabled: true, MaxLag: admin.Duration(time.Second)},
			})
			testkit.Must(t, err)
		}
		time.Sleep(90 * time.Second)
		for _, topic := range topics[:2] {
			c.wantSearchesMatchFetch("compacted", topic, 7)
		}
		for _, n := range f.Members() {
			n.PowerOff()
			n.Launch()
		}
		f.AwaitInSync()
		for _, topic := range topics[:2] {
			f.login("n2", f.Token).wantSearchesMatchFetch("restarted", topic, 7)
		}
	})
}

func TestSlowSearchByTimeIsRetriableUntilIndexed(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		f.createStream("small", 1)
		c, old := f.login("n1", f.Token), one(strings.Repeat("x", 200<<10))
		for range 48 {
			c.produce("t", old, nil)
		}
		time.Sleep(time.Second)
		now := time.Now().UnixMilli()
		first := c.produce("t", stamped([]int64{7, now}), nil)
		c.produce("small", stamped([]int64{7, now}), nil)
		f.Node("n1").Stop() // which discards the summaries of the appends
		f.Node("n1").Start()
		c = f.login("n1", f.Token)
		f.Node("n1").Disk().SetReadLatency(300 * time.Millisecond)
		wantCode(t, c.listOffset("t", -3).ErrorCode, kerr.LeaderNotAvailable)
		partitions := []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: now}}
		topics := call[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 11, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "t", Partitions: partitions}, {Topic: "small", Partitions: partitions},
		}}).Topics
		wantCode(t, topics[0].Partitions[0].ErrorCode, kerr.LeaderNotAvailable)
		equal(t, "exact offset in the next partition", topics[1].Partitions[0].Offset, 1)
		consumer := f.client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(now)))
		fetches := consumer.PollFetches(t.Context())
		testkit.Must(t, fetches.Err())
		equal(t, "first offset of a consumer that retries", fetches.Records()[0].Offset, first+1)
		consumer.Close()
		time.Sleep(2 * time.Minute)
		equal(t, "offset after indexing", c.listOffset("t", now).Offset, first+1)
		equal(t, "offset of the highest timestamp", c.listOffset("t", -3).Offset, first+1)
		f.Node("n1").Disk().SetReadLatency(0)
	})
}

func TestWideSearchByTimeIsExactOrRetriable(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c, req := f.login("n1", f.Token), &kmsg.ListOffsetsRequest{Version: 11}
		for i := range 16 {
			topic := fmt.Sprint("t", i)
			f.createStream(topic, 1)
			c.produce(topic, stamped([]int64{3, 7}), nil)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: 5}}})
		}
		f.Node("n1").Disk().SetReadLatency(time.Second)
		defer f.Node("n1").Disk().SetReadLatency(0)
		outcomes := map[string]bool{}
		for _, topic := range call[*kmsg.ListOffsetsResponse](c, req).Topics {
			outcomes[fmt.Sprintf("offset %d, code %d", topic.Partitions[0].Offset, topic.Partitions[0].ErrorCode)] = true
		}
		equal(t, "outcomes", outcomes, map[string]bool{"offset 1, code 0": true, "offset -1, code 5": true})
	})
}

func TestSearchByTimeReadsLittleAfterRestartOrFailover(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	for name, brokers := range map[string]int{"restart": 1, "failover": 3} {
		t.Run(name, func(t *testing.T) {
			simulateKafka(t, brokers, func(t *testing.T, f *kafkaFixture) {
				f.createStream("t", 1)
				c, old := f.login("n1", f.Token), one(strings.Repeat("x", 500<<10))
				for range 34 {
					c.produce("t", old, nil)
				}
				want := c.produce("t", stamped([]int64{3, 7}), nil) + 1
				n := f.Node("n1")
				unindexed := n.Disk().BytesRead()
				time.Sleep(6 * time.Second)
				if got, limit := n.Disk().BytesRead()-unindexed, int64(1<<20); brokers == 1 && got > limit {
					t.Errorf("indexing: read %d bytes, want at most %d", got, limit)
				}
				if brokers == 1 {
					n.PowerOff()
					n.Start()
				} else {
					st, err := n.Admin().Stream(t.Context(), topicName("t"))
					testkit.Must(t, err)
					n = f.Node(st.Shards[0].Leader)
					n.Stop()
					n = f.Members()[(slices.Index(f.Members(), n)+1)%brokers]
				}
				bytesRead := func() (total int64) {
					for _, node := range f.Nodes() {
						total += node.Disk().BytesRead()
					}
					return total
				}
				c = f.login(n.Name, f.Token)
				equal(t, "latest offset", c.listOffset("t", -1).Offset, want+1)
				before := bytesRead()
				equal(t, "offset for a time", c.listOffset("t", 5).Offset, want)
				if got, limit := bytesRead()-before, int64(1<<20); got > limit {
					t.Errorf("search: read %d bytes, want at most %d", got, limit)
				}
			})
		})
	}
}

func TestSpecialTimestampsNeedTheirVersions(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c := f.login("n1", f.Token)
		c.produce("t", stamped([]int64{1, 9, 9}), nil)
		for _, tc := range []struct{ timestamp, since, offset int64 }{{-1, 1, 3}, {-2, 1, 0}, {-3, 7, 1}, {-4, 8, 0}, {-5, 9, -1}, {-6, 11, -1}, {-7, 12, -1}} {
			for version := int16(1); version <= 11; version++ {
				p := call[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: version, Topics: []kmsg.ListOffsetsRequestTopic{
					{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: tc.timestamp}}},
				}}).Topics[0].Partitions[0]
				want := [2]int64{0, tc.offset}
				if int64(version) < tc.since {
					want = [2]int64{int64(kerr.UnsupportedVersion.Code), -1}
				}
				equal(t, fmt.Sprintf("code and offset for %d in version %d", tc.timestamp, version), [2]int64{int64(p.ErrorCode), p.Offset}, want)
			}
		}
	})
}

func TestSearchByTimeNeverSkipsUnreadableRecords(t *testing.T) {
	testkit.Raced(t)
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		const future = 9_000_000_000_000
		f.createStream("t", 1)
		f.login("n1", f.Token).produce("t", stamped([]int64{3, future}), nil)
		f.Node("n1").Stop()
		f.Node("n1").Start()
		c := f.login("n1", f.Token)
		equal(t, "latest offset", c.listOffset("t", -1).Offset, 2)
		f.Node("n1").Disk().Inject(faultfs.Fault{Op: faultfs.OpRead, Name: faultfs.HasSuffix(".log"), Times: 2})
		wantCode(t, c.listOffset("t", future).ErrorCode, kerr.LeaderNotAvailable)
		equal(t, "logged causes", count("cannot read old records"), 1)
		equal(t, "offset after a retry", c.listOffset("t", future).Offset, 1)
	}, logged)
}

func TestSlowSearchByTimeUsesAppendTimesUntilFinalized(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("t", 1)
		c, old := f.login("n1", f.Token), one(strings.Repeat("x", 200<<10))
		for range 48 {
			c.produce("t", old, nil)
		}
		time.Sleep(time.Second)
		now := time.Now().UnixMilli()
		first := c.produce("t", stamped([]int64{7, now}), nil)
		f.Node("n1").Stop()
		f.Node("n1").Start()
		f.Node("n1").Disk().SetReadLatency(300 * time.Millisecond)
		defer f.Node("n1").Disk().SetReadLatency(0)
		equal(t, "offset by append time", f.login("n1", f.Token).listOffset("t", now).Offset, first)
	}, func(cfg *broker.Config) { cfg.Tuning.FormatVersion = 7 })
}
