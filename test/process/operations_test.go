//go:build chaos

package process

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

// operation is an administrative change. The lifecycle table runs each one, and the random-fault tests draw them.
type operation struct {
	name string
	// change returns the update of a stream's settings. No client may notice it.
	change func(s *liveStream) admin.StreamChange
	// refusedFor lists the durabilities that must reject the update.
	refusedFor []string
	// run performs any other operation. It may interrupt clients.
	run         func(c *cluster, streams []*liveStream)
	clusterOnly bool
}

func update(change admin.StreamChange) func(*liveStream) admin.StreamChange {
	return func(*liveStream) admin.StreamChange { return change }
}

var operations = []operation{
	{name: "add-shards", change: addShards, refusedFor: []string{"Postgres"}},
	{name: "retain-age", change: update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 1 << 30, MaxAge: admin.Duration(240 * time.Hour)}})},
	{name: "retain-bytes", change: update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 256 << 20}})},
	{
		name: "reject-when-full", refusedFor: []string{"Postgres"},
		change: update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 256 << 20, OnFull: "RejectNew"}}),
	},
	{name: "queue", change: update(admin.StreamChange{Queue: &admin.Queue{Entries: 9000, Bytes: 32 << 20}})},
	{name: "catch-up", change: update(admin.StreamChange{Queue: &admin.Queue{OnFull: "CatchUp"}}), refusedFor: []string{"Memory"}},
	{name: "tail", change: update(admin.StreamChange{TailBytes: new(int64(4 << 20))})},
	{name: "fsync", change: update(admin.StreamChange{Fsync: &admin.Fsync{Mode: "Interval"}}), refusedFor: []string{"Memory", "Quorum", "Postgres"}},
	{name: "owner", change: update(admin.StreamChange{Owner: &admin.Owner{Namespace: "shop", Name: "orders", UID: "1"}})},
	{name: "end-subscriptions", run: endSubscriptions},
	{name: "recreate", run: recreateStreams},
	{name: "transfer-leaders", run: transferLeaders, clusterOnly: true},
	{name: "drain", run: drainOwners, clusterOnly: true},
}

func (op *operation) apply(c *cluster, streams []*liveStream) {
	c.t.Helper()
	if op.run != nil {
		op.run(c, streams)
		return
	}
	for _, s := range streams {
		change := op.change(s)
		err := c.administer(func(ctx context.Context, a *admin.Client) error {
			_, err := a.UpdateStream(ctx, nameOf(s.name), change)
			return err
		})
		if refuse := slices.Contains(op.refusedFor, s.durability); refuse != (err != nil) {
			c.t.Errorf("%s of %s: got error %v, want an error: %t", op.name, s.name, err, refuse)
		}
	}
}

// administer sends a request to one broker after another, until it succeeds or fails permanently.
func (c *cluster) administer(request func(context.Context, *admin.Client) error) (permanent error) {
	c.t.Helper()
	attempt := 0
	testkit.Retry(c.t, "an admin request", 100*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		attempt++
		c.wakeWorkloads()
		err := request(ctx, c.http(c.members[attempt%len(c.members)]))
		if e, ok := errors.AsType[*admin.Error](err); ok && e.Retry == admin.RetryFatal {
			permanent, err = err, nil
		}
		return err
	})
	return permanent
}

func addShards(s *liveStream) admin.StreamChange {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := slices.Max(s.counts) + 3
	if s.durability != "Postgres" {
		s.counts = append(s.counts, count)
	}
	// A stream that rejects records when full must keep the capacity of each shard.
	return admin.StreamChange{Shards: &count, Retention: &admin.Retention{MaxBytes: int64(count) << 28}}
}

// endSubscriptions ends the subscriptions on the brokers that store the streams.
func endSubscriptions(c *cluster, streams []*liveStream) {
	for _, s := range streams {
		s.awaitTraffic()
		for _, m := range c.members {
			list, err := c.http(m).Subscriptions(c.t.Context(), admin.SubscriptionQuery{Stream: nameOf(s.name)})
			testkit.Must(c.t, err)
			for _, sub := range list.Subscriptions {
				c.wakeWorkloads()
				testkit.Must(c.t, ignoreNotFound(c.http(m).EndSubscription(c.t.Context(), sub.ID)))
			}
		}
	}
}

func ignoreNotFound(err error) error {
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Code == admin.CodeNotFound {
		return nil
	}
	return err
}

// recreateStreams deletes the streams under load and replaces them with new ones of the same names.
func recreateStreams(c *cluster, streams []*liveStream) {
	for i, s := range streams {
		s.awaitTraffic()
		s.locked(func() { s.deleting = true })
		c.deleteStream(s.name)
		s.awaitDeletion()
		streams[i] = c.createLive(s.name, s.durability, false)
	}
}

func (c *cluster) deleteStream(name string) {
	c.t.Helper()
	testkit.Must(c.t, c.administer(func(ctx context.Context, a *admin.Client) error {
		return ignoreNotFound(a.DeleteStream(ctx, nameOf(name)))
	}))
}

// transferLeaders moves the leadership of every group, then balances the leaders again.
func transferLeaders(c *cluster, _ []*liveStream) {
	c.untilInSync()
	status, err := c.status()
	testkit.Must(c.t, err)
	for _, g := range status.Groups {
		to := g.Members[slices.IndexFunc(g.Members, func(m admin.ClusterMember) bool { return m.Voter && m.Node != g.Leader })].Node
		err := c.administer(func(ctx context.Context, a *admin.Client) error { return a.TransferLeader(ctx, g.Group, to, "") })
		if err != nil && c.sim != nil && strings.Contains(err.Error(), "its clock is wrong") {
			if _, stepped := c.sim.steppedClocks.Load(to); stepped {
				continue // a broker with a wrong clock must not lead
			}
		}
		testkit.Must(c.t, err)
	}
	testkit.Must(c.t, c.administer(func(ctx context.Context, a *admin.Client) error { return a.BalanceLeaders(ctx, "") }))
}

// drainOwners drains the broker that serves the first shard of each stream, until the shard has moved.
func drainOwners(c *cluster, streams []*liveStream) {
	for _, s := range streams {
		s.locked(func() { s.mayLose = s.durability == "Memory" })
	}
	for _, s := range streams {
		owner := c.leader(s.name, 0)
		testkit.Must(c.t, c.administer(func(ctx context.Context, a *admin.Client) error { return a.DrainBroker(ctx, owner.node(), "") }))
		if s.durability == "Postgres" { // every broker serves it, so the shard does not move
			c.untilDrained(owner)
		} else {
			c.leader(s.name, 0, owner)
		}
		testkit.Must(c.t, c.administer(func(ctx context.Context, a *admin.Client) error { return a.UndrainBroker(ctx, owner.node(), "") }))
	}
}

// createLive creates a stream and starts its clients.
func (c *cluster) createLive(name, durability string, undisturbed bool) *liveStream {
	c.t.Helper()
	c.create(name, durability, func(s *admin.StreamSpec) {
		s.Shards, s.Queue.Entries = 2, 8192
		switch durability {
		case "Memory":
			s.TailBytes = 8 << 20
		case "Postgres": // deletion keeps the rows, so each stream needs a new name in the database
			s.Shards, s.Database = 1, admin.Database{DSNFile: "dsn", Stream: fmt.Sprint("s", time.Now().UnixNano())}
		}
	})
	if c.relay != nil {
		return c.startLive(name, durability, undisturbed, c.dial(c.relay, firstAddrOnly))
	}
	return c.startLive(name, durability, undisturbed, c.dial(c.members[0]))
}

// administrator draws operations among the faults of a random-fault test.
type administrator struct {
	w       *workload
	rng     *rand.Rand
	streams []*liveStream
}

func newAdministrator(w *workload, rng *rand.Rand, durabilities ...string) *administrator {
	a := &administrator{w: w, rng: rng}
	for _, d := range durabilities {
		a.streams = append(a.streams, w.c.createLive("administered-"+d, d, false))
	}
	return a
}

// around draws an operation for a fault. A stream update is sent while the fault lasts and repeated after it. Any other
// operation needs every broker, so it precedes the fault, which then interrupts its background work.
func (a *administrator) around(fault func()) {
	c, op := a.w.c, &operations[a.rng.IntN(len(operations))]
	if a.rng.IntN(4) == 0 {
		op = &operations[0]
	}
	a.w.logf("%s", op.name)
	if op.run != nil {
		c.startAll()
		op.apply(c, a.streams)
		fault()
		return
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	changes := map[*liveStream]admin.StreamChange{}
	for _, s := range a.streams {
		change, via := op.change(s), c.http(c.members[a.rng.IntN(len(c.members))])
		delay := time.Duration(a.rng.Int64N(int64(500 * time.Millisecond)))
		changes[s] = change
		sending.Go(func() {
			time.Sleep(delay)
			_, _ = via.UpdateStream(ctx, nameOf(s.name), change) // the repetition checks the outcome
		})
	}
	fault()
	again := *op
	again.change = func(s *liveStream) admin.StreamChange { return changes[s] }
	again.apply(c, a.streams)
}

func (a *administrator) finish() {
	for _, s := range a.streams {
		s.finish()
	}
}
