package clients

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

func smallBudget(cfg *broker.Config) { cfg.Limits.MemoryBytes = 256 << 20 }

func longestName(i int) string { return fmt.Sprintf("%0128d", i) }

// forTopics returns an element for each of n topics.
func forTopics[T any](n int, element func(topic string) T) []T {
	all := make([]T, n)
	for i := range all {
		all[i] = element(longestName(i))
	}
	return all
}

func dryCreation(topics int) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: true, Topics: forTopics(topics, func(topic string) kmsg.CreateTopicsRequestTopic {
		return kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}
	})}
}

// To save time, only the last topic exists. The dry run has a response with the settings of every topic.
func TestAdminRequestsCanNameEveryStream(t *testing.T) {
	testkit.Long(t)
	const n, topicType = catalog.DefaultMaxStreams, kmsg.ConfigResourceTypeTopic
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		c, first := f.login("n1", f.Token), []int32{0}
		created := call[*kmsg.CreateTopicsResponse](c, dryCreation(n)).Topics
		equal(t, "results of CreateTopics", len(created), n)
		wantCode(t, created[n-1].ErrorCode, nil)
		f.createStream(longestName(n-1), 1)

		// check sends a request, and verifies the number of results and the code of the last one.
		check := func(field string, want *kerr.Error, req kmsg.Request) {
			t.Helper()
			results := reflect.ValueOf(call[kmsg.Response](c, req)).Elem().FieldByName(field)
			equal(t, "results of "+kmsg.NameForKey(req.Key()), results.Len(), n)
			last := results.Index(n - 1)
			if partitions := last.FieldByName("Partitions"); partitions.IsValid() {
				last = partitions.Index(0)
			}
			wantCode(t, int16(last.FieldByName("ErrorCode").Int()), want)
		}
		check("Topics", nil, &kmsg.MetadataRequest{Version: 12, Topics: forTopics(n, func(topic string) kmsg.MetadataRequestTopic {
			return kmsg.MetadataRequestTopic{Topic: &topic}
		})})
		check("Resources", nil, &kmsg.DescribeConfigsRequest{Version: 4, Resources: forTopics(n, func(topic string) kmsg.DescribeConfigsRequestResource {
			return kmsg.DescribeConfigsRequestResource{ResourceType: topicType, ResourceName: topic}
		})})
		check("Resources", nil, &kmsg.AlterConfigsRequest{Version: 2, Resources: forTopics(n, func(topic string) kmsg.AlterConfigsRequestResource {
			return kmsg.AlterConfigsRequestResource{ResourceType: topicType, ResourceName: topic}
		})})
		check("Resources", nil, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: forTopics(n, func(topic string) kmsg.IncrementalAlterConfigsRequestResource {
			return kmsg.IncrementalAlterConfigsRequestResource{ResourceType: topicType, ResourceName: topic}
		})})
		check("Topics", nil, &kmsg.ListOffsetsRequest{Version: 7, Topics: forTopics(n, func(topic string) kmsg.ListOffsetsRequestTopic {
			return kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}
		})})
		check("Topics", nil, &kmsg.DeleteRecordsRequest{Version: 2, Topics: forTopics(n, func(topic string) kmsg.DeleteRecordsRequestTopic {
			return kmsg.DeleteRecordsRequestTopic{Topic: topic, Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)}
		})})
		check("Topics", nil, &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: forTopics(n, func(topic string) kmsg.OffsetCommitRequestTopic {
			return kmsg.OffsetCommitRequestTopic{Topic: topic, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}
		})})
		check("Topics", nil, &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: forTopics(n, func(topic string) kmsg.OffsetFetchRequestTopic {
			return kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: first}
		})})
		check("Topics", nil, &kmsg.OffsetDeleteRequest{Group: "g", Topics: forTopics(n, func(topic string) kmsg.OffsetDeleteRequestTopic {
			return kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}
		})})
		check("Topics", kerr.ElectionNotNeeded, &kmsg.ElectLeadersRequest{Version: 2, Topics: forTopics(n, func(topic string) kmsg.ElectLeadersRequestTopic {
			return kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: first}
		})})
		check("Topics", nil, &kmsg.CreatePartitionsRequest{Version: 3, Topics: forTopics(n, func(topic string) kmsg.CreatePartitionsRequestTopic {
			return kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: 2}
		})})
		dirs := &kmsg.DescribeLogDirsRequest{Version: 4, Topics: forTopics(n, func(topic string) kmsg.DescribeLogDirsRequestTopic {
			return kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: first}
		})}
		equal(t, "topics with logs", len(call[*kmsg.DescribeLogDirsResponse](c, dirs).Dirs[0].Topics), 1)
		moves := &kmsg.ListPartitionReassignmentsRequest{Topics: forTopics(n, func(topic string) kmsg.ListPartitionReassignmentsRequestTopic {
			return kmsg.ListPartitionReassignmentsRequestTopic{Topic: topic, Partitions: first}
		})}
		wantCode(t, call[*kmsg.ListPartitionReassignmentsResponse](c, moves).ErrorCode, nil)
		check("Topics", nil, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: forTopics(n, func(topic string) string { return topic })})
	}, smallBudget)
}

func TestAdminRequestsBeyondTheMemoryLimitsAreLogged(t *testing.T) {
	testkit.Long(t)
	logged, count := captureLog(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		for text, req := range map[string]kmsg.Request{
			"has more than 131072 topics":   &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: make([]string, 131073)},
			"the response exceeds 33554432": dryCreation(25_000),
		} {
			c := f.login("n1", f.Token)
			c.send(req)
			c.wantClosed()
			equal(t, "lines with "+text, count(text), 1)
		}
		equal(t, "results of a later request", len(call[*kmsg.CreateTopicsResponse](f.login("n1", f.Token), dryCreation(100)).Topics), 100)
	}, smallBudget, logged)
}

func TestLookupsOfARequestShareARoundTrip(t *testing.T) {
	simulateKafka(t, 3, func(t *testing.T, f *kafkaFixture) {
		for _, n := range f.Members() {
			c := f.login(n.Name, f.Token)
			measure := func(topics int) time.Duration {
				req, began := dryCreation(topics), time.Now()
				req.Version = 4 // its response has no settings
				wantCode(t, call[*kmsg.CreateTopicsResponse](c, req).Topics[topics-1].ErrorCode, nil)
				return time.Since(began)
			}
			if one, many := measure(1), measure(200); many > 10*one {
				t.Errorf("validate 200 topics on %s: took %v of simulated time, want at most 10 times the %v for one", n.Name, many, one)
			}
		}
	})
}
