package faults_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// atBrokerAndRelay runs a test once with subscribers at a standalone broker, and once with subscribers at its relay.
func atBrokerAndRelay(t *testing.T, test func(t *testing.T, e *deviceEnv, at *simcluster.Node)) {
	t.Parallel()
	for _, name := range []string{"broker", "relay"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				e := newDeviceEnv(t)
				at := e.core
				if name == "relay" {
					at = e.cluster.AddRelay("r1", []*simcluster.Node{e.core}).Start()
				}
				test(t, e, at)
			})
		})
	}
}

func withShards(n uint32) func(*admin.StreamSpec) { return func(s *admin.StreamSpec) { s.Shards = n } }

func (e *deviceEnv) setShards(n uint32) {
	_, err := e.admin.UpdateStream(bounded(e.t), adminName(e.stream.Name), admin.StreamChange{Shards: &n})
	testkit.Must(e.t, err)
}

// publishTo publishes n records to a shard and returns the offset of the first.
func (e *deviceEnv) publishTo(shard uint32, n int) (first uint64) {
	e.write(func(c *client.Client) {
		shards, err := c.Shards(bounded(e.t), e.stream)
		testkit.Must(e.t, err)
		key := []byte{0}
		for wire.ShardOf(key, true, shards.Count, shards.Routing) != shard {
			key[0]++
		}
		for i := range n {
			ack, err := c.Publish(bounded(e.t), e.stream, client.Message{Key: key, Payload: []byte("x")})
			testkit.Must(e.t, err)
			if i == 0 {
				first = ack.Offset
			}
		}
	})
	return first
}

func (e *deviceEnv) trim(shard uint32, before uint64) {
	e.write(func(c *client.Client) {
		_, err := c.Trim(bounded(e.t), e.stream, client.Trim{Shard: shard, Before: before})
		testkit.Must(e.t, err)
	})
}

type followed struct {
	sub *client.Subscription
	err error
}

// follow runs FollowShards for a stream with one known shard until the test ends.
func follow(t *testing.T, c *client.Client, s client.Stream, config func(uint32) client.SubscribeConfig) <-chan followed {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	results, shards := make(chan followed, 16), c.FollowShards(ctx, s, 1, config)
	go func() {
		for sub, err := range shards {
			results <- followed{sub, err}
		}
	}()
	return results
}

func awaitShard(t *testing.T, results <-chan followed, within time.Duration) followed {
	t.Helper()
	select {
	case f := <-results:
		return f
	case <-time.After(within):
		t.Fatalf("no added shard within %v", within)
		return followed{}
	}
}

// The stream is a recreated one, so its added shards do not start at offset 0.
func TestRemovedRecordsOfAddedShardsAreGaps(t *testing.T) {
	atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
		e.remove("s")
		e.create("s", withShards(4))
		for shard := range uint32(4) {
			e.publishTo(shard, 3)
		}
		e.remove("s")
		e.create("s")
		c := e.device(at)
		subscribe(t, c, e.stream, client.SubscribeConfig{})
		var gaps []string
		results := follow(t, c, e.stream, func(shard uint32) client.SubscribeConfig {
			return client.SubscribeConfig{OnGap: func(from, to uint64) { gaps = append(gaps, fmt.Sprint(shard, from, to)) }}
		})
		time.Sleep(time.Second)
		e.setOffline(true)
		e.setShards(5)
		partly, whole, intact := e.publishTo(1, 5), e.publishTo(2, 5), e.publishTo(3, 5)
		e.trim(1, partly+2)
		e.trim(2, whole+5)
		e.trim(4, 0) // the shard is empty
		time.Sleep(time.Minute)
		e.setOffline(false)
		subs := map[uint32]*client.Subscription{}
		for range 4 {
			f := awaitShard(t, results, 5*time.Minute)
			testkit.Must(t, f.err)
			subs[f.sub.Shard()] = f.sub
		}
		e.publishTo(2, 1)
		e.publishTo(4, 1)
		for shard, want := range map[uint32]uint64{1: 2, 2: 5, 3: 0, 4: 0} {
			if event, err := subs[shard].Next(bounded(t)); err != nil || event.Gap != want {
				t.Errorf("shard %d: got %+v, error %v, want a gap of %d", shard, event, err, want)
			}
		}
		if want := []string{fmt.Sprint(1, partly, partly+2), fmt.Sprint(2, whole, whole+5)}; !slices.Equal(gaps, want) || intact == 0 {
			t.Errorf("gaps %q, want %q; shard 3 starts at %d", gaps, want, intact)
		}
	})
}

func TestFollowersDetectRecreatedStream(t *testing.T) {
	atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
		e.publishTo(0, 1)
		strict, skipping := e.device(at), e.device(at)
		recreations := make(chan struct{}, 8)
		skip := client.SubscribeConfig{SkipLost: true, OnRecreated: func() { recreations <- struct{}{} }}
		strictSub, skippingSub := subscribe(t, strict, e.stream, client.SubscribeConfig{}), subscribe(t, skipping, e.stream, skip)
		e.setOffline(true) // before the first request of FollowShards
		strictShards := follow(t, strict, e.stream, func(uint32) client.SubscribeConfig { return client.SubscribeConfig{} })
		skippingShards := follow(t, skipping, e.stream, func(uint32) client.SubscribeConfig { return skip })
		time.Sleep(3 * time.Minute)
		e.remove("s")
		e.create("s", withShards(2))
		e.publishTo(0, 1)
		e.publishTo(1, 1)
		e.setOffline(false)

		if f := awaitShard(t, strictShards, 5*time.Minute); !errors.Is(f.err, client.ErrStreamRecreated) {
			t.Errorf("FollowShards: got error %v, want ErrStreamRecreated", f.err)
		}
		ctx := outlasting(t, 0)
		if _, err := strictSub.Next(ctx); !errors.Is(err, client.ErrStreamRecreated) {
			t.Errorf("Next: got error %v, want ErrStreamRecreated", err)
		}
		f := awaitShard(t, skippingShards, 5*time.Minute)
		testkit.Must(t, f.err)
		for _, sub := range []*client.Subscription{f.sub, skippingSub} {
			_, err := sub.Next(ctx)
			testkit.Must(t, err)
		}
		if len(recreations) != 2 {
			t.Errorf("OnRecreated was called %d times, want once for each shard", len(recreations))
		}
	})
}

func TestFollowShardsIsIdleAndPrompt(t *testing.T) {
	atBrokerAndRelay(t, func(t *testing.T, e *deviceEnv, at *simcluster.Node) {
		c := e.device(at, func(c *client.Config) { c.Transport = client.TransportTCP })
		subscribe(t, c, e.stream, client.SubscribeConfig{})
		results := follow(t, c, e.stream, func(uint32) client.SubscribeConfig { return client.SubscribeConfig{} })
		shards := uint32(1)
		check := func(when string) {
			time.Sleep(10 * time.Second)
			before := e.cluster.Net.Writes(deviceHost)
			time.Sleep(time.Minute)
			if writes := e.cluster.Net.Writes(deviceHost) - before; writes > 15 {
				t.Errorf("%s: %d writes in an idle minute", when, writes)
			}
			shards++
			e.setShards(shards)
			testkit.Must(t, awaitShard(t, results, 1500*time.Millisecond).err)
		}
		check("at the start")
		check("after a notice")
		at.Stop()
		at.Start()
		e.admin = e.core.Admin()
		check("after a restart")
	})
}

func TestFollowShardsAfterFailover(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		cluster := simcluster.Start(t, 3)
		nodes := cluster.Members()
		e := &deviceEnv{endpoint: endpoint{t: t, admin: nodes[1].Admin()}}
		e.stream = e.create("s", func(s *admin.StreamSpec) { s.Durability = "Quorum" })
		results := follow(t, cluster.Dial(nodes), e.stream, func(uint32) client.SubscribeConfig {
			return client.SubscribeConfig{OnGap: func(from, to uint64) { t.Errorf("gap from %d to %d", from, to) }}
		})
		time.Sleep(2 * time.Second)
		nodes[0].Kill()
		time.Sleep(10 * time.Second)
		e.setShards(2)
		testkit.Must(t, awaitShard(t, results, 3*time.Second).err)
	})
}

// A broker watches at most 256 streams for a connection. The client polls the others, as it does with an older broker.
func TestFollowShardsPollsBeyondWatchLimit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		e := newDeviceEnv(t)
		c := e.device(e.core, func(c *client.Config) { c.Transport = client.TransportTCP })
		config := func(uint32) client.SubscribeConfig { return client.SubscribeConfig{} }
		for i := range 256 {
			follow(t, c, e.create(fmt.Sprint("other", i), memory), config)
		}
		time.Sleep(time.Second)
		results, before := follow(t, c, e.stream, config), e.cluster.Net.Writes(deviceHost)
		time.Sleep(10 * time.Second)
		if writes := e.cluster.Net.Writes(deviceHost) - before; writes < 9 {
			t.Errorf("%d writes in 10s, want a request every second", writes)
		}
		e.setShards(2)
		testkit.Must(t, awaitShard(t, results, 1500*time.Millisecond).err)
	})
}
