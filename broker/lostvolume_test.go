package broker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/adminapi"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestLostDurableShardIsReportedUntilStreamIsRecreated(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	a := c.add("a").start()
	c.add("b").start()
	z := c.add("z").start()
	c.settled(3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testWait)
	defer cancel()
	spec, api := admin.StreamSpec{Name: named("s"), Durability: "Durable", Shards: 3}, a.broker.Admin()
	a.create(spec)
	a.create(admin.StreamSpec{Name: named("memory"), Durability: "Memory", Shards: 3})
	wantLost := func(want ...string) {
		t.Helper()
		status, err := adminapi.Cluster{Cluster: a.broker.member.cluster}.ClusterStatus(ctx)
		if err != nil || !slices.Equal(status.LostStreams, want) {
			t.Fatalf("lost streams %v, %v; want %v", status.LostStreams, err, want)
		}
	}
	publish := func(through *client.Client) (err error) {
		for key := 0; key < 30 && err == nil; key++ {
			_, err = through.Publish(ctx, streamOf("s"), client.Message{Key: fmt.Append(nil, key), Payload: []byte("x")})
		}
		return err
	}
	z.stop()
	wantLost() // a broker that is down may return
	testkit.Must(t, os.RemoveAll(z.cfg.DataDir))
	z.start()
	c.settled(3)
	wantLost(spec.String())

	const cause = "lost with its broker's volume"
	s, err := api.Stream(ctx, spec.Name)
	testkit.Must(t, err)
	lost := s.Shards[slices.IndexFunc(s.Shards, func(k admin.Shard) bool { return k.Owner == "z" })]
	if !strings.Contains(lost.Error, cause) {
		t.Errorf("shard status %+v", lost)
	}
	for _, through := range []*client.Client{a.client(), z.client()} {
		_, subscribed := through.Subscribe(ctx, streamOf("s"), client.SubscribeConfig{Shard: lost.Shard})
		for _, err := range []error{subscribed, publish(through)} {
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Retry != wire.RetryFatal || !strings.Contains(e.Message, cause) {
				t.Errorf("got %v, want a fatal error that names the loss", err)
			}
		}
	}

	testkit.Must(t, api.DeleteStream(ctx, spec.Name))
	a.create(spec)
	wantLost()
	testkit.Must(t, publish(a.client()))
}
