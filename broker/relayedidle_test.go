package broker_test

import (
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRelayKeepsStreamWithPublishInFlight(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t)
		core := c.AddStandalone("core").Start()
		createStream(t, core, admin.StreamSpec{Name: named("s")})
		createStream(t, core, admin.StreamSpec{Name: named("later"), Durability: "Memory"})
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.IdleTimeout = broker.Duration(time.Second) }).Start()
		through := relay.Client()
		pub, err := through.NewPublisher(streamOf("s"), client.PublisherConfig{})
		testkit.Must(t, err)
		syncing, release := core.Disk().Hold(faultfs.OpDatasync, nil)
		defer release()
		pending, err := pub.Publish(bounded(t), client.Message{Payload: []byte("slow")})
		testkit.Must(t, err)
		<-syncing
		publishNumbers(t, through, "later", 0, 1)
		testkit.Eventually(t, "the stream used later to time out", func() bool { return len(relay.Broker().Streams().List()) < 2 })
		release()
		_, err = pending.Wait(bounded(t))
		testkit.Must(t, err)
	})
}
