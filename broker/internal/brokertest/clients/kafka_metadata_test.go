package clients

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func (c *rawConn) partitionCounts(topics ...string) map[string]int {
	counts := make(map[string]int)
	for _, t := range c.metadata(topics...).Topics {
		counts[*t.Topic] = len(t.Partitions)
	}
	return counts
}

func TestRelayListsTheTopicsOfItsUpstream(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 2)
		f.createStream("other", 1)
		f.AddRelay("r1", f.Nodes(), withKafka).Start()
		c, limited := f.login("r1", f.Token), f.login("r1", f.Mint("stream.read:stream:"+simcluster.Tenant+"/default/other"))
		equal(t, "topics", c.partitionCounts(), map[string]int{"orders": 2, "other": 1})
		equal(t, "permitted topics", limited.partitionCounts(), map[string]int{"other": 1})
		_, err := f.Node("n1").Client().Request(t.Context(), &wire.KafkaTopicList{TenantID: "stranger", Namespace: "default"}, nil)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeForbidden {
			t.Errorf("list of another tenant: %v", err)
		}
		c.produce("orders", one("a"), nil)
		f.Node("n1").Kill()
		equal(t, "topics without an upstream", c.partitionCounts(), map[string]int{"orders": 2, "other": 1})
		equal(t, "permitted topics without an upstream", limited.partitionCounts(), map[string]int{"other": 1})
		f.Node("n1").Start()
		testkit.Must(t, f.Node("n1").Admin().DeleteStream(t.Context(), topicName("other")))
		testkit.Eventually(t, "the deleted topic is not listed", func() bool { return len(c.partitionCounts()) == 1 })
		f.Node("n1").Kill()
		equal(t, "topics during the next outage", c.partitionCounts(), map[string]int{"orders": 2})
	})
}

func TestRelayWithoutAListReportsTheTopicsInUse(t *testing.T) {
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 2)
		f.createStream("other", 1)
		f.AddRelay("r1", f.Nodes(), withKafka).Start()
		c, limited := f.login("r1", f.Token), f.login("r1", f.Mint("stream.read:stream:"+simcluster.Tenant+"/default/other"))
		c.produce("orders", one("a"), nil)
		f.Node("n1").Kill()
		equal(t, "topics", c.partitionCounts(), map[string]int{"orders": 2})
		equal(t, "permitted topics", limited.partitionCounts(), map[string]int{})
	})
}

func TestRelayReportsAddedPartitions(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 1)
		f.AddRelay("r1", f.Nodes(), withKafka).Start()
		c := f.login("r1", f.Token)
		equal(t, "partitions", c.partitionCounts("orders")["orders"], 1)
		wantCode(t, f.login("n1", f.Token).growTopic("orders", 3), nil)
		time.Sleep(time.Second)
		equal(t, "partitions after a second", c.partitionCounts("orders")["orders"], 3)
	})
}

func TestMetadataFindsTopicsByID(t *testing.T) {
	testkit.Raced(t)
	simulateKafka(t, 1, func(t *testing.T, f *kafkaFixture) {
		f.createStream("orders", 2)
		f.createStream("other", 1)
		direct := f.login("n1", f.Token)
		nodes, id := append(f.addRelayChain(), "n1"), direct.metadata("orders").Topics[0].TopicID
		byID := func(c *rawConn, version int16, name *string, id [16]byte) kmsg.MetadataResponseTopic {
			wanted := kmsg.MetadataRequestTopic{Topic: name, TopicID: id}
			topics := call[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: version, Topics: []kmsg.MetadataRequestTopic{wanted, wanted}}).Topics
			equal(t, "topics", len(topics), 1)
			equal(t, "ID", topics[0].TopicID, id)
			return topics[0]
		}
		for _, node := range nodes {
			c := f.login(node, f.Mint(grant("stream.read", "other"))) // as by name, any token of the tenant is enough
			for version := int16(10); version <= 12; version++ {
				for _, name := range []*string{nil, new("")} {
					found := byID(c, version, name, id)
					wantCode(t, found.ErrorCode, nil)
					equal(t, "topic", []any{*found.Topic, len(found.Partitions)}, []any{"orders", 2})
					wantCode(t, byID(c, version, name, [16]byte{1}).ErrorCode, kerr.UnknownTopicID)
				}
			}
			equal(t, "ID by name", c.metadata("orders").Topics[0].TopicID, id)
			equal(t, "ID in the list", f.login(node, f.Token).metadata().Topics[0].TopicID, id)
		}
		wantCode(t, direct.deleteTopic("orders"), nil)
		f.createStream("orders", 2)
		recreated := direct.metadata("orders").Topics[0].TopicID
		for _, node := range nodes {
			c := f.login(node, f.Token)
			time.Sleep(2 * time.Second) // a relay caches descriptions for a second
			wantCode(t, byID(c, 12, nil, id).ErrorCode, kerr.UnknownTopicID)
			wantCode(t, byID(c, 12, nil, recreated).ErrorCode, nil)
		}
	})
}
