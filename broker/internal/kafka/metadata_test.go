package kafka_test

import (
	"errors"
	"testing"
	"time"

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
	simulate(t, 1, func(t *testing.T, f *fixture) {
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
	simulate(t, 1, func(t *testing.T, f *fixture) {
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
	simulate(t, 1, func(t *testing.T, f *fixture) {
		f.createStream("orders", 1)
		f.AddRelay("r1", f.Nodes(), withKafka).Start()
		c := f.login("r1", f.Token)
		equal(t, "partitions", c.partitionCounts("orders")["orders"], 1)
		wantCode(t, f.login("n1", f.Token).growTopic("orders", 3), nil)
		time.Sleep(time.Second)
		equal(t, "partitions after a second", c.partitionCounts("orders")["orders"], 3)
	})
}
