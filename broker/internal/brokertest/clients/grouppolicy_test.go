package clients

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestGroupCreatedByPollingHasTheBrokersPolicy(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, n := t.Context(), brokertest.NewCluster(t).AddStandalone("core")
		n.Config.GroupPolicy = admin.GroupPolicy{MaxAttempts: 5, MaxBackoff: admin.Duration(time.Millisecond)}
		brokertest.CreateStream(t, n.Start(), admin.StreamSpec{Name: brokertest.Named("s")})
		brokertest.PublishNumbers(t, n.Client(), "s", 0, 1)
		_, err := n.Admin().ApplyGroup(ctx, brokertest.Named("s"), "own", admin.GroupConfig{GroupPolicy: admin.GroupPolicy{MaxAttempts: 7}})
		testkit.Must(t, err)
		for name, want := range map[string]int{"polled": 5, "own": 7} {
			g, attempts := n.Client().Group(brokertest.StreamOf("s"), name), 0
			for range 20 {
				deliveries, err := g.Poll(ctx, 0, client.PollOptions{})
				testkit.Must(t, err)
				if len(deliveries) == 0 {
					break
				}
				attempts++
				testkit.Must(t, g.Nack(ctx, deliveries[0], 0))
			}
			if info, err := g.Describe(ctx, 0); err != nil || attempts != want || info.DeadLetters != 1 {
				t.Errorf("group %s: got %d immediate attempts, %+v and error %v, want a dead letter after %d", name, attempts, info, err, want)
			}
		}
	})
}

func TestInvalidDefaultGroupPolicyIsRejected(t *testing.T) {
	t.Parallel()
	const second = admin.Duration(time.Second)
	for _, p := range []admin.GroupPolicy{{Backoff: -second}, {Backoff: 2 * second, MaxBackoff: second}, {Visibility: 1}} {
		cfg := broker.Config{Dev: true, GroupPolicy: p}
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "group_policy") {
			t.Errorf("validate %+v: got %v, want an error that names group_policy", p, err)
		}
	}
}

func TestGroupPolicyAndDeadLettersSurviveFailover(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c := t.Context(), simcluster.Start(t, 3)
		members := c.Members()
		brokertest.CreateStream(t, members[0], admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Shards: 3})
		brokertest.PublishNumbers(t, members[0].Client(), "s", 0, 2)
		testkit.Retry(t, "the group is created", 20*time.Millisecond, func(ctx context.Context) error {
			_, err := members[1].Admin().ApplyGroup(ctx, brokertest.Named("s"), "g", admin.GroupConfig{GroupPolicy: admin.GroupPolicy{MaxAttempts: 1}})
			return err
		})
		g := c.AddRelay("relay", members).Start().Client().Group(brokertest.StreamOf("s"), "g")
		testkit.Must(t, g.Nack(ctx, brokertest.PollFor(t, g, 0)[0], 0))
		groups, err := members[0].Admin().ConsumerGroups(ctx, admin.ConsumerGroupQuery{})
		testkit.Must(t, err)
		c.Node(groups.Groups[0].Shards[0].Broker).Kill()
		for _, m := range members {
			if !m.Running() {
				continue
			}
			var list admin.DeadLetterList
			testkit.Retry(t, "the new leader lists dead letters", 100*time.Millisecond, func(ctx context.Context) (err error) {
				list, err = m.Admin().DeadLetters(ctx, brokertest.Named("s"), "g", admin.DeadLetterQuery{Records: true})
				return err
			})
			settings, err := m.Admin().GroupSettings(ctx, brokertest.Named("s"), "g")
			if err != nil || settings.MaxAttempts != 1 || len(list.DeadLetters) != 1 || !list.DeadLetters[0].Stored || list.DeadLetters[0].Reason == "" {
				t.Fatalf("%s: %+v, %+v, %v", m.Name, list, settings, err)
			}
			if r := list.DeadLetters[0].Record; r == nil || string(r.Payload) != "0" {
				t.Errorf("%s: the dead letter's record is %+v", m.Name, r)
			}
		}
	})
}

func TestOrderedGroupKeepsKeyOrderAcrossAddedShards(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const keys = 20
		ctx, n := t.Context(), simcluster.Start(t, 3).Members()[0]
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum"})
		publish := func(round string) {
			c := n.Client()
			for key := range keys {
				_, err := c.Publish(ctx, brokertest.StreamOf("s"), client.Message{Key: fmt.Append(nil, key), Payload: []byte(round)})
				testkit.Must(t, err)
			}
		}
		publish("first")
		testkit.Retry(t, "the group is created", 20*time.Millisecond, func(ctx context.Context) error {
			_, err := n.Admin().ApplyGroup(ctx, brokertest.Named("s"), "g", admin.GroupConfig{Ordered: new(true)})
			return err
		})
		_, err := n.Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		time.Sleep(time.Second)
		publish("second")

		g := n.Client().Group(brokertest.StreamOf("s"), "g")
		poll := func(shard uint32) []client.Delivery {
			got, err := g.Poll(ctx, shard, client.PollOptions{MaxRecords: 100, Visibility: time.Hour, Wait: wire.MaxWait})
			testkit.Must(t, err)
			return got
		}
		first := poll(0)
		if early := poll(1); len(first) != keys || len(early) > 0 {
			t.Fatalf("%d records from shard 0 and %d from the added shard", len(first), len(early))
		}
		for _, d := range first {
			testkit.Must(t, g.Ack(ctx, d))
		}
		stayed := poll(0)
		for _, d := range stayed {
			testkit.Must(t, g.Ack(ctx, d))
		}
		if moved := poll(1); len(moved) == 0 || len(stayed)+len(moved) != keys {
			t.Errorf("%d keys stayed and %d moved", len(stayed), len(moved))
		}
	})
}

func TestRedrivenRecordAndItsMovedKeyTakeTurns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, n := t.Context(), simcluster.Start(t, 3).Members()[0]
		brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Quorum", Routing: "modulo"})
		testkit.Retry(t, "the group is created", 20*time.Millisecond, func(ctx context.Context) error {
			_, err := n.Admin().ApplyGroup(ctx, brokertest.Named("s"), "g", admin.GroupConfig{Ordered: new(true)})
			return err
		})
		g := n.Client().Group(brokertest.StreamOf("s"), "g")
		publish := func(payload string) {
			_, err := n.Client().Publish(ctx, brokertest.StreamOf("s"), client.Message{Key: []byte("b/10"), Payload: []byte(payload)})
			testkit.Must(t, err)
		}
		poll := func(shard uint32, want string) (d client.Delivery) {
			t.Helper()
			got, err := g.Poll(ctx, shard, client.PollOptions{MaxRecords: 10, Visibility: time.Hour, Wait: 15 * time.Second})
			if len(got) > 0 {
				d = got[0]
			}
			if err != nil || len(got) > 1 || string(d.Payload) != want {
				t.Errorf("shard %d delivered %+v, want %q; error %v", shard, got, want, err)
			}
			return d
		}
		// during runs f while a poll is waiting.
		during := func(shard uint32, want string, f func()) client.Delivery {
			polled := make(chan client.Delivery)
			go func() { polled <- poll(shard, want) }()
			time.Sleep(time.Second)
			f()
			return <-polled
		}
		for _, payload := range []string{"dead 1", "dead 2"} {
			publish(payload)
			testkit.Must(t, g.DeadLetter(ctx, poll(0, payload)))
		}
		dead, err := g.DeadLetters(ctx, 0)
		testkit.Must(t, err)
		_, err = n.Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		poll(0, "")
		poll(0, "")
		time.Sleep(wire.AdoptionWindow)
		publish("running")
		publish("next")
		running := poll(1, "running")

		testkit.Must(t, g.Redrive(ctx, 0, dead[0]))
		poll(0, "")
		during(1, "", func() { testkit.Must(t, g.Ack(ctx, running)) })
		redriven := poll(0, "dead 1")
		testkit.Must(t, g.Ack(ctx, during(1, "next", func() { testkit.Must(t, g.Ack(ctx, redriven)) })))
		during(0, "dead 2", func() { testkit.Must(t, g.Redrive(ctx, 0, dead[1])) })
	})
}
