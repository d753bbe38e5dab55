package clients

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// These are the metrics of fetch sessions.
const (
	cachedSessions     = "felix_kafka_fetch_sessions"
	evictedSessions    = "felix_kafka_fetch_sessions_evicted_total"
	refusedSessions    = "felix_kafka_fetch_sessions_refused_total"
	incrementalFetches = "felix_kafka_incremental_fetches_total"
	visitedPartitions  = "felix_kafka_fetch_visited_partitions_total"
)

// rawSession sends the requests of one fetch session.
type rawSession struct {
	*rawConn

	// req is the next request. Its partitions are cleared after each response.
	req *kmsg.FetchRequest
}

// openSession sends a full request that creates a session, and returns the response.
func (c *rawConn) openSession(req *kmsg.FetchRequest) (*rawSession, *kmsg.FetchResponse) {
	c.t.Helper()
	s := &rawSession{rawConn: c, req: new(*req)}
	resp := s.poll(0)
	if resp.SessionID <= 0 {
		c.t.Fatalf("full fetch with epoch 0: got session ID %d, want a positive one", resp.SessionID)
	}
	return s, resp
}

// seek makes the next request add a partition, or change its offset.
func (s *rawSession) seek(topic string, partition int32, offset int64) *rawSession {
	s.req.Topics = append(s.req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{
		{Partition: partition, FetchOffset: offset, PartitionMaxBytes: 1 << 20},
	}})
	return s
}

// forget makes the next request remove a partition.
func (s *rawSession) forget(topic string, partition int32) *rawSession {
	s.req.ForgottenTopics = append(s.req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: topic, Partitions: []int32{partition}})
	return s
}

func (s *rawSession) begin(wait time.Duration) {
	s.t.Helper()
	s.req.MaxWaitMillis = int32(wait.Milliseconds())
	s.send(s.req)
}

// finish returns the response to begin.
func (s *rawSession) finish() *kmsg.FetchResponse {
	s.t.Helper()
	resp := receive[*kmsg.FetchResponse](s.rawConn, s.req)
	if resp.ErrorCode == 0 {
		s.req.SessionID, s.req.SessionEpoch = resp.SessionID, s.req.SessionEpoch+1
	}
	s.req.Topics, s.req.ForgottenTopics = nil, nil
	return resp
}

func (s *rawSession) poll(wait time.Duration) *kmsg.FetchResponse {
	s.t.Helper()
	s.begin(wait)
	return s.finish()
}

// settle polls without news until the broker rechecks the partitions as rarely as it ever does, and has just done so. What
// the session reports in the next second is therefore not the result of a recheck.
func (s *rawSession) settle() {
	s.t.Helper()
	for range 8 {
		time.Sleep(6 * time.Second)
		equal(s.t, "news of an idle session", s.news(s.poll(0)), "")
	}
}

// news describes the partitions of a response, for example "t/0=a b, t/1 0..2, t/2 OFFSET_OUT_OF_RANGE".
func (c *rawConn) news(resp *kmsg.FetchResponse) string {
	c.t.Helper()
	if resp.ErrorCode != 0 {
		return kerr.TypedErrorForCode(resp.ErrorCode).Message
	}
	var all []string
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			name := fmt.Sprint(topic.Topic, "/", p.Partition)
			switch {
			case p.ErrorCode != 0:
				all = append(all, name+" "+kerr.TypedErrorForCode(p.ErrorCode).Message)
			case p.PreferredReadReplica >= 0:
				all = append(all, name+" redirected")
			case len(p.RecordBatches) > 0:
				all = append(all, name+"="+valuesOf(c.t, p))
			default:
				all = append(all, fmt.Sprintf("%s %d..%d", name, p.LogStartOffset, p.HighWatermark))
			}
		}
	}
	slices.SortFunc(all, cmp.Compare)
	return strings.Join(all, ", ")
}

func (c *rawConn) produceTo(topic string, partition int32, value string) int64 {
	c.t.Helper()
	req := produceRequest(topic, one(value))
	req.Topics[0].Partitions[0].Partition = partition
	p := call[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0]
	wantCode(c.t, p.ErrorCode, nil)
	return p.BaseOffset
}

func (c *rawConn) trimTo(topic string, partition int32, offset int64) {
	c.t.Helper()
	resp := call[*kmsg.DeleteRecordsResponse](c, &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: offset}}},
	}})
	wantCode(c.t, resp.Topics[0].Partitions[0].ErrorCode, nil)
}

func (f *kafkaFixture) metric(node, series string) int {
	f.t.Helper()
	return int(brokertest.Metric(f.t, f.Node(node), series))
}

// fillSessionCache creates sessions until a node has no capacity for any more of the tenant's. It returns a function that
// closes them.
func (f *kafkaFixture) fillSessionCache(node string) (release func()) {
	f.t.Helper()
	var conns []*rawConn
	kafkatest.FillSessionCache(func(req *kmsg.FetchRequest) *kmsg.FetchResponse {
		conns = append(conns, f.login(node, f.Token))
		return call[*kmsg.FetchResponse](conns[len(conns)-1], req)
	})
	return func() {
		for _, c := range conns {
			_ = c.Close()
		}
		time.Sleep(time.Second)
	}
}
