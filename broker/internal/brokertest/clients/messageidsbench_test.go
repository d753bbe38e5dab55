package clients

import (
	"context"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/peer/pki"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// BenchmarkMessageIDs pipelines records of 256 bytes to one shard over loopback. Quorum uses a cluster of one broker.
func BenchmarkMessageIDs(b *testing.B) {
	for _, durability := range []string{"Durable", "Quorum"} {
		for _, mode := range []struct {
			name string
			ids  bool
			cfg  client.PublisherConfig
		}{{name: "none"}, {name: "ids", ids: true}, {"ids-idempotent", true, client.PublisherConfig{Idempotent: true}}} {
			b.Run(durability+"/"+mode.name, func(b *testing.B) {
				ctx, m := b.Context(), client.Message{Payload: make([]byte, 256)}
				p, err := dialBenchBroker(b, durability).NewPublisher(brokertest.StreamOf("s"), mode.cfg)
				testkit.Must(b, err)
				b.ResetTimer()
				for i := range b.N {
					if mode.ids {
						m.ID = "order-" + strconv.Itoa(i)
					}
					if _, err := p.Publish(ctx, m); err != nil {
						b.Fatal(err)
					}
				}
				testkit.Must(b, p.Close(ctx))
				b.StopTimer()
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
			})
		}
	}
}

// dialBenchBroker starts a broker whose stream s accepts publishes, and connects to it.
func dialBenchBroker(b *testing.B, durability string) *client.Client {
	b.Helper()
	cfg := brokertest.DevConfig(b.TempDir())
	cfg.Streams = broker.StreamDefaults{}
	if durability == "Quorum" {
		dir := b.TempDir()
		ca, paths := filepath.Join(dir, "ca"), pki.In(dir)
		testkit.Must(b, pki.CreateCA(ca, time.Now()))
		testkit.Must(b, pki.Issue(ca, dir, "a", time.Now()))
		cfg.NodeID, cfg.Listen = "a", testkit.FreeAddr(b)
		cfg.Advertise = cfg.Listen
		cfg.Cluster = &broker.Cluster{Listen: testkit.FreeAddr(b), Groups: 1, CAFile: paths.CA, CertFile: paths.Cert, KeyFile: paths.Key}
	}
	started, err := broker.Start(b.Context(), cfg)
	testkit.Must(b, err)
	b.Cleanup(func() { testkit.Must(b, started.Shutdown(context.Background())) })
	_, _, err = started.Admin().CreateStream(b.Context(), admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability}, "")
	testkit.Must(b, err)
	doc, err := vfs.ReadFile(vfs.OS, broker.DevContext(cfg.DataDir))
	testkit.Must(b, err)
	var dev brokertest.DevContext
	testkit.Must(b, yaml.Unmarshal(doc, &dev))
	c, err := client.Dial(b.Context(), client.Config{
		Addrs: []string{dev.Addr}, Tenant: dev.Tenant, Token: dev.Token, CAFile: filepath.Join(cfg.DataDir, datadir.DevDir, dev.CAFile),
	})
	testkit.Must(b, err)
	b.Cleanup(func() { testkit.Must(b, c.Close()) })
	testkit.Eventually(b, "the shard accepts publishes", func() bool {
		_, err := c.Publish(b.Context(), brokertest.StreamOf("s"), client.Message{})
		return err == nil
	})
	return c
}
