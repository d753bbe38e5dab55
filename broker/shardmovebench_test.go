package broker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// BenchmarkShardMove moves a Durable shard between two brokers on loopback, without a throttle, while one publisher
// waits for each acknowledgement. pause-ms is the duration of the publish that spans the handover. slowest-ms is the
// longest publish of the whole move, which includes contention for the disk that both brokers share. Both are means
// over the moves. Use an even count, because the direction of a move affects its pause.
// The benchmark needs 5 GiB in the temporary directory:
//
//	go test -run '^$' -bench ShardMove -benchtime 4x ./broker
func BenchmarkShardMove(b *testing.B) {
	for _, mebibytes := range []int{200, 2048} {
		b.Run(fmt.Sprint(mebibytes, "MiB"), func(b *testing.B) {
			brokers, c := startRealBrokers(b, "a", "b")
			_, _, err := brokers["a"].Admin().CreateStream(b.Context(), admin.StreamSpec{Name: named("s"), Durability: "Durable"}, "")
			testkit.Must(b, err)
			p, err := c.NewPublisher(streamOf("s"), client.PublisherConfig{Idempotent: true, MaxInflightBytes: 16 << 20})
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

// startRealBrokers starts a cluster with real sockets and disks. It uses simcluster only for their credentials.
func startRealBrokers(b *testing.B, names ...string) (map[string]*broker.Broker, *client.Client) {
	return startRealBrokersWith(b, func(*broker.Config) {}, names...)
}

func startRealBrokersWith(b *testing.B, change func(*broker.Config), names ...string) (map[string]*broker.Broker, *client.Client) {
	credentials, brokers := simcluster.New(b, 1), map[string]*broker.Broker{}
	dial := credentials.ClientConfig()
	dial.Network, dial.Transport = nil, client.TransportTCP
	var join []string
	for _, name := range names {
		cfg := credentials.Add(name).Config
		cfg.DataDir, cfg.Listen, cfg.Admin.Listen = b.TempDir(), testkit.FreeAddr(b), testkit.FreeAddr(b)
		cfg.Advertise, cfg.Streams, cfg.Log = cfg.Listen, broker.StreamDefaults{}, slog.New(slog.DiscardHandler)
		cfg.Cluster = new(*cfg.Cluster)
		cfg.Cluster.Listen, cfg.Cluster.Join, cfg.Cluster.Groups, cfg.Cluster.MoveBytesPerSecond = testkit.FreeAddr(b), join, 1, -1
		change(&cfg)
		started, err := broker.Start(b.Context(), cfg)
		testkit.Must(b, err)
		b.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), testWait)
			defer cancel()
			testkit.Must(b, started.Shutdown(ctx))
		})
		brokers[name], join, dial.Addrs = started, []string{cfg.Cluster.Listen}, append(dial.Addrs, cfg.Listen)
	}
	c, err := client.Dial(b.Context(), dial)
	testkit.Must(b, err)
	b.Cleanup(func() { _ = c.Close() })
	return brokers, c
}

// moveWhilePublishing moves the shard to the other broker, and returns once the former owner has deleted its copy.
func moveWhilePublishing(b *testing.B, brokers map[string]*broker.Broker, p *client.Publisher) (pause, slowest time.Duration) {
	ctx := bounded(b)
	e := &brokers["a"].Cluster().State().List()[0]
	from, key := e.Places[0].Owner, backend.Key(e, 0)
	to := map[string]string{"a": "b", "b": "a"}[from]
	r, err := brokers[to].Cluster().Propose(ctx, catalog.BeginMove{MoveShard: catalog.MoveShard{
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
		if k := brokers[to].Transfers().Local.Shard(key); k != nil && receipt.Offset >= k.OpenedAt {
			pause = took
		}
	}
	testkit.Eventually(b, "the former owner has deleted its copy", func() bool {
		_, err := os.Stat(datadir.ShardDir(brokers[from].Config().DataDir, e, 0))
		return errors.Is(err, os.ErrNotExist)
	})
	return pause, slowest
}
