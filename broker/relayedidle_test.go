package broker

import (
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestRelayKeepsStreamWithPublishInFlight(t *testing.T) {
	t.Parallel()
	c, disk, r := newTestCluster(t), faultfs.New(1), &running{t: t}
	core := c.lone("core", func(cfg *Config) { cfg.FS = disk }).start()
	core.create(admin.StreamSpec{Name: named("s")})
	core.create(admin.StreamSpec{Name: named("later"), Durability: "Memory"})
	relay := c.relay("relay", []*memberBroker{core}, func(cfg *Config) { cfg.Relay.IdleTimeout = Duration(time.Second) }).start()
	through := relay.client()
	pub, err := through.NewPublisher(streamOf("s"), client.PublisherConfig{})
	testkit.Must(t, err)
	syncing, release := disk.Hold(faultfs.OpDatasync, nil)
	defer release()
	pending, err := pub.Publish(r.ctx(), client.Message{Payload: []byte("slow")})
	testkit.Must(t, err)
	<-syncing
	r.publish(through, "later", 0, 1)
	testkit.Eventually(t, "the stream used later to time out", func() bool { return len(relay.broker.streams.List()) < 2 })
	release()
	_, err = pending.Wait(r.ctx())
	testkit.Must(t, err)
}
