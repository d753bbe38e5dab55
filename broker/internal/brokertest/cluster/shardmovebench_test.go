package cluster

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// BenchmarkShardMove moves a Durable shard between two brokers on loopback, without a throttle, while one publisher
// waits for each acknowledgement. pause-ms is the duration of the publish that spans the handover. slowest-ms is the
// longest publish of the whole move, which includes contention for the disk that both brokers share. Both are means
// over the moves. Use an even count, because the direction of a move affects its pause.
// The benchmark needs 5 GiB in the temporary directory:
//
//	go test -run '^$' -bench ShardMove -benchtime 4x ./broker/internal/brokertest/cluster
func BenchmarkShardMove(b *testing.B) {
	for _, mebibytes := range []int{200, 2048} {
		b.Run(fmt.Sprint(mebibytes, "MiB"), func(b *testing.B) {
			brokers, c := brokertest.StartRealBrokers(b, "a", "b")
			_, _, err := brokers["a"].Admin().CreateStream(b.Context(), admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"}, "")
			testkit.Must(b, err)
			p, err := c.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{Idempotent: true, MaxInflightBytes: 16 << 20})
			testkit.Must(b, err)
			payload := make([]byte, 256<<10)
			for range 4 * mebibytes {
				_, err := p.Publish(b.Context(), client.Message{Payload: payload})
				testkit.Must(b, err)
			}
			testkit.Must(b, p.Flush(b.Context()))
			var pauses, slowest time.Duration
			for b.Loop() {
				pause, longest := moveWhilePublishing(b, brokers, p)
				b.Logf("pause %v, slowest publish %v", pause, longest)
				pauses, slowest = pauses+pause, slowest+longest
			}
			b.ReportMetric(pauses.Seconds()*1000/float64(b.N), "pause-ms")
			b.ReportMetric(slowest.Seconds()*1000/float64(b.N), "slowest-ms")
		})
	}
}

// moveWhilePublishing moves the shard to the other broker, and returns once the former owner has deleted its copy.
func moveWhilePublishing(b *testing.B, brokers map[string]*broker.Broker, p *client.Publisher) (pause, slowest time.Duration) {
	ctx := brokertest.Bounded(b)
	e := &parts.Of(brokers["a"]).Cluster.State().List()[0]
	from, key := e.Places[0].Owner, backend.Key(e, 0)
	to := map[string]string{"a": "b", "b": "a"}[from]
	r, err := parts.Of(brokers[to]).Cluster.Propose(ctx, catalog.BeginMove{MoveShard: catalog.MoveShard{
		Name: e.Spec.Name, Incarnation: e.Incarnation, Epoch: e.Places[0].Epoch, To: to,
	}})
	testkit.Must(b, errors.Join(err, r.Err))
	for pause == 0 {
		began := time.Now()
		pending, err := p.Publish(ctx, client.Message{Payload: make([]byte, 256)})
		testkit.Must(b, err)
		receipt, err := pending.Wait(ctx)
		testkit.Must(b, err)
		took := time.Since(began)
		slowest = max(slowest, took)
		if k := parts.Of(brokers[to]).Transfers.Local.Shard(key); k != nil && receipt.Offset >= k.OpenedAt {
			pause = took
		}
	}
	testkit.Eventually(b, "the former owner has deleted its copy", func() bool {
		_, err := os.Stat(datadir.ShardDir(brokertest.ConfigOf(brokers[from]).DataDir, e, 0))
		return errors.Is(err, os.ErrNotExist)
	})
	return pause, slowest
}
