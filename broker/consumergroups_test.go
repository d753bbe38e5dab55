package broker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// pollFor claims records of shard 0 for an hour and checks their offsets.
func pollFor(t *testing.T, g *client.Group, want ...uint64) []client.Delivery {
	t.Helper()
	o := client.PollOptions{MaxRecords: len(want), Visibility: time.Hour, Metadata: true}
	if len(want) > 0 {
		o.Wait = wire.MaxWait
	}
	got, err := g.Poll(t.Context(), 0, o)
	if err != nil || !slices.EqualFunc(got, want, func(d client.Delivery, offset uint64) bool { return d.Offset == offset }) {
		t.Fatalf("poll: %+v, %v; want offsets %v", got, err, want)
	}
	return got
}

func expectGroupError(t *testing.T, err error, want wire.Code) {
	t.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestConsumerGroupSurvivesRestart(t *testing.T) {
	t.Parallel()
	r := run(t, t.TempDir())
	ctx, c := bounded(t), r.client()
	r.create(admin.StreamSpec{Name: named("s")})
	publishNumbers(t, c, "s", 0, 5)
	g := c.Group(streamOf("s"), "g")
	held := pollFor(t, g, 0, 1, 2, 3)
	testkit.Must(t, errors.Join(g.Ack(ctx, held[1]), g.DeadLetter(ctx, held[2]), c.Close()))
	r.stop()

	r = run(t, r.dir)
	g = r.client().Group(streamOf("s"), "g")
	list, err := r.admin().ConsumerGroups(ctx, admin.ConsumerGroupQuery{Group: "g"})
	if err != nil || list.Lag != 3 || list.Groups[0].InFlight != 2 || list.Groups[0].DeadLetters != 1 {
		t.Errorf("list: %+v, %v", list, err)
	}
	if m := r.broker.API().GroupMetrics(); len(m) != 1 || m[0].Lag != 3 {
		t.Errorf("metrics: %+v", m)
	}
	pollFor(t, g, 4)
	testkit.Must(t, g.Extend(ctx, held[0], 50*time.Millisecond))
	if d := pollFor(t, g, 0)[0]; d.Attempts != 2 || string(d.Payload) != "0" || d.Metadata.Time.IsZero() {
		t.Errorf("redelivery: %+v", d)
	}
	expectGroupError(t, g.Nack(ctx, held[0], 0), wire.CodeStaleClaim)
	testkit.Must(t, g.Redrive(ctx, 0, 2))
	pollFor(t, g, 2)
	pollFor(t, g)
}

func TestConsumerGroupRejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	r := run(t, t.TempDir())
	c := r.client()
	r.create(admin.StreamSpec{Name: named("s")})
	r.create(admin.StreamSpec{Name: named("memory"), Durability: "Memory"})
	for _, bad := range [][2]string{{"memory", "g"}, {"s", ""}, {"s", "a\nb"}, {"s", strings.Repeat("g", 256)}} {
		expectGroupError(t, c.Consume(bounded(t), streamOf(bad[0]), bad[1], client.ConsumeConfig{}, nil), wire.CodeInvalidRequest)
	}
	expectGroupError(t, c.Consume(bounded(t), streamOf("unknown"), "g", client.ConsumeConfig{}, nil), wire.CodeNotFound)
}

func TestConsumerGroupSkipsExpiredRecords(t *testing.T) {
	t.Parallel()
	r := run(t, t.TempDir())
	ctx, c := bounded(t), r.client()
	r.create(admin.StreamSpec{Name: named("s"), Retention: admin.Retention{MaxBytes: 2 << 20}})
	for range 27 {
		_, err := c.Publish(ctx, streamOf("s"), client.Message{Payload: make([]byte, 32<<10)})
		testkit.Must(t, err)
	}
	g := c.Group(streamOf("s"), "g")
	testkit.Must(t, g.Nack(ctx, pollFor(t, g, 0)[0], 0))
	_, err := r.admin().UpdateStream(ctx, named("s"), admin.StreamChange{Retention: &admin.Retention{MaxBytes: 128 << 10}})
	testkit.Must(t, err)
	oldest := r.firstShard("s").Oldest()
	if d := pollFor(t, g, oldest)[0]; oldest == 0 || d.Skipped != oldest {
		t.Errorf("skipped %d offsets before %d", d.Skipped, oldest)
	}
}

func TestConsumerGroupAcrossLeaderChangeAndRelay(t *testing.T) {
	testkit.Raced(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c := t.Context(), newCluster(t)
		members := []*simcluster.Node{addMember(c, "a").Start(), addMember(c, "b").Start(), addMember(c, "z").Start()}
		c.AwaitInSync()
		createStream(t, members[0], admin.StreamSpec{Name: named("s"), Durability: "Quorum", Shards: 2})
		publishNumbers(t, members[0].Client(), "s", 0, 3)
		g := c.AddRelay("relay", members).Start().Client(func(cfg *client.Config) { cfg.Transport = client.TransportTCP }).Group(streamOf("s"), "g")
		testkit.Retry(t, "the cluster enables groups", 20*time.Millisecond, func(ctx context.Context) error {
			_, _, err := g.Create(ctx, 0, client.Earliest())
			return err
		})
		held := pollFor(t, g, 0, 1, 2)
		testkit.Must(t, errors.Join(g.Nack(ctx, held[0], 0), g.Ack(ctx, held[1])))

		var list admin.ConsumerGroupList
		for _, m := range members {
			testkit.Eventually(t, m.Name+" lists both shards", func() bool {
				list, _ = m.Broker().API().ConsumerGroups(ctx, func(_ context.Context, all []admin.Name) ([]admin.Name, error) { return all, nil })
				return len(list.Groups) == 1 && len(list.Groups[0].Shards) == 2 && list.Groups[0].Shards[0].InFlight == 1
			})
		}
		c.Node(list.Groups[0].Shards[0].Broker).Stop()
		testkit.Retry(t, "the new leader knows the claim", 20*time.Millisecond, func(ctx context.Context) error { return g.Extend(ctx, held[2], time.Hour) })
		pollFor(t, g, 0)
		pollFor(t, g)
	})
}

func TestConsumeFollowsReshardingAndDeletion(t *testing.T) {
	t.Parallel()
	r := run(t, t.TempDir())
	ctx, c := bounded(t), r.client()
	r.create(admin.StreamSpec{Name: named("s")})
	var seen, shards sync.Map
	ended := make(chan error, 2)
	for range cap(ended) {
		go func() {
			cfg := client.ConsumeConfig{Concurrency: 3, RetryDelay: time.Millisecond, MaxAttempts: 2}
			ended <- c.Consume(ctx, streamOf("s"), "g", cfg, func(_ context.Context, d client.Delivery) error {
				shards.Store(d.Shard, true)
				if string(d.Payload) == "0" {
					return errors.New("poison")
				}
				if _, twice := seen.Swap(string(d.Payload), true); twice {
					t.Errorf("duplicate: %+v", d)
				}
				return nil
			})
		}()
	}
	api := r.admin()
	drained := func() bool {
		list, err := api.ConsumerGroups(ctx, admin.ConsumerGroupQuery{})
		return err == nil && len(list.Groups) == 1 && list.Lag == 0 && list.Groups[0].DeadLetters == 1
	}
	publishNumbers(t, c, "s", 0, 20)
	testkit.Eventually(t, "shard 0 is consumed", drained)
	_, err := r.admin().UpdateStream(ctx, named("s"), admin.StreamChange{Shards: new(uint32(3))})
	testkit.Must(t, err)
	for i, publisher := 20, r.client(); i < 60; i++ {
		_, err := publisher.Publish(ctx, streamOf("s"), client.Message{Key: fmt.Append(nil, i), Payload: fmt.Append(nil, i)})
		testkit.Must(t, err)
	}
	testkit.Eventually(t, "all shards are consumed", drained)
	for i := 1; i < 60; i++ {
		if _, ok := seen.Load(fmt.Sprint(i)); !ok {
			t.Errorf("record %d was not delivered", i)
		}
	}
	if _, ok := shards.Load(uint32(2)); !ok {
		t.Error("no record came from an added shard")
	}
	testkit.Must(t, r.admin().DeleteStream(ctx, named("s")))
	for range cap(ended) {
		expectGroupError(t, <-ended, wire.CodeNotFound)
	}
}

func TestConsumeExtendsClaimsAndReleasesPrefetchedRecords(t *testing.T) {
	t.Parallel()
	r := run(t, t.TempDir())
	c := r.client()
	r.create(admin.StreamSpec{Name: named("s")})
	publishNumbers(t, c, "s", 0, 30)
	ctx, stop := context.WithCancel(bounded(t))
	defer stop()
	g := c.Group(streamOf("s"), "g")
	const visibility = 4 * time.Second
	testkit.Must(t, c.Consume(ctx, streamOf("s"), "g", client.ConsumeConfig{Visibility: visibility}, func(ctx context.Context, d client.Delivery) error {
		if d.Offset == 20 {
			time.Sleep(visibility)
			// The handler's claim is extended, and the records behind it are released to other consumers.
			if d := pollFor(t, g, 21)[0]; d.Attempts != 1 {
				t.Errorf("a released record has %d attempts", d.Attempts)
			}
			if info, err := g.Describe(ctx, 0); err != nil || info.Committed != 20 || info.InFlight != 2 {
				t.Errorf("while the handler runs: %+v, %v", info, err)
			}
			stop()
		}
		return nil
	}))
	if d := pollFor(t, g, 22)[0]; d.Attempts != 1 {
		t.Errorf("an unhandled record has %d attempts", d.Attempts)
	}
}
