package clients

import (
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRelayKeepsStreamWithPublishInFlight(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		core := c.AddStandalone("core").Start()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("later"), Durability: "Memory"})
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.IdleTimeout = broker.Duration(time.Second) }).Start()
		through := relay.Client()
		pub, err := through.NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{})
		testkit.Must(t, err)
		syncing, release := core.Disk().Hold(faultfs.OpDatasync, nil)
		defer release()
		pending, err := pub.Publish(brokertest.Bounded(t), client.Message{Payload: []byte("slow")})
		testkit.Must(t, err)
		<-syncing
		brokertest.PublishNumbers(t, through, "later", 0, 1)
		testkit.Eventually(t, "the stream used later to time out", func() bool { return len(parts.Of(relay.Broker()).Streams.List()) < 2 })
		release()
		_, err = pending.Wait(brokertest.Bounded(t))
		testkit.Must(t, err)
	})
}
