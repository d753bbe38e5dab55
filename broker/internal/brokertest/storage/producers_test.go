package storage

import (
	"bytes"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// churnProducers sends a full deduplication window from each of count producers to every shard of the stream s.
func churnProducers(t *testing.T, n *simcluster.Node, count uint64) {
	t.Helper()
	s, err := parts.Of(n.Broker()).Streams.Stream(stream.Name(brokertest.Named("s").CatalogName()))
	testkit.Must(t, err)
	records := wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, []byte("x"))}
	var acks sync.WaitGroup
	done := func(r stream.Result) {
		if r.Err != nil && !t.Failed() {
			t.Errorf("publish: got %v, want no error", r.Err)
		}
		acks.Done()
	}
	for id := range count {
		for _, shard := range s.Places() {
			for sequence := range uint64(64) {
				acks.Add(1)
				shard.Publish(&stream.Publish{Records: records, HasProducer: true, Producer: id + 1, Sequence: sequence, Done: done})
			}
		}
		acks.Wait()
	}
}

func TestProducerChurnStaysWithinItsShareOnAllReplicas(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		for _, name := range []string{"a", "b", "z"} {
			brokertest.AddMember(c, name, brokertest.WithMemory(brokertest.TinyMemory), withSmallWAL).Start()
		}
		c.AwaitInSync()
		a, z := c.Node("a"), c.Node("z")
		brokertest.CreateStream(t, a, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
		z.Stop()
		idle, err := a.Client().NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true})
		testkit.Must(t, err)
		publish := func() {
			_, err := idle.Publish(t.Context(), client.Message{Payload: []byte("x")})
			testkit.Must(t, err)
			testkit.Must(t, idle.Flush(t.Context()))
		}
		publish()
		churnProducers(t, a, 820)
		publish()
		z.Start() // installs a snapshot
		c.AwaitInSync()
		a.Kill()
		a.Start()
		c.AwaitInSync()
		shard := func(n *simcluster.Node) *stream.Shard {
			return parts.Of(n.Broker()).Streams.Get(brokertest.Named("s").CatalogName()).Status(0).Shard.Shard
		}
		time.Sleep(time.Second)
		testkit.Eventually(t, "a has replayed its log", func() bool { return shard(a).Mark() == shard(z).Mark() })
		synctest.Wait()
		state := func(n *simcluster.Node) []byte { return shard(n).State().Producers }
		for _, n := range c.Nodes() {
			budget := parts.Of(n.Broker()).Env.Memory
			if got, share := budget.Used(memory.Producers), budget.StoredLimit()/8; got < share/2 || got > share {
				t.Errorf("producer memory of %s: got %d, want %d to %d", n.Name, got, share/2, share)
			}
			if got, want := state(n), state(a); !bytes.Equal(got, want) {
				t.Errorf("producer state of %s: got %d bytes that differ, want the %d bytes of a", n.Name, len(got), len(want))
			}
		}
	})
}
