package brokertest

import (
	"context"
	"log/slog"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// StartRealBrokers starts a cluster with real sockets and disks. It uses simcluster only for their credentials.
func StartRealBrokers(b *testing.B, names ...string) (map[string]*broker.Broker, *client.Client) {
	return StartRealBrokersWith(b, func(*broker.Config) {}, names...)
}

// StartRealBrokersWith is like StartRealBrokers, but changes each broker's configuration.
func StartRealBrokersWith(b *testing.B, change func(*broker.Config), names ...string) (map[string]*broker.Broker, *client.Client) {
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
			ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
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
