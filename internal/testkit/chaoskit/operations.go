//go:build chaos

package chaoskit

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

// Operation is an administrative change. The lifecycle table runs each one, and the random-fault tests draw them.
type Operation struct {
	Name string
	// change returns the update of a stream's settings. No client may notice it.
	change func(s *liveStream) admin.StreamChange
	// refusedFor lists the durabilities that must reject the update.
	refusedFor []string
	// run performs any other operation. It may interrupt clients.
	run         func(c *Cluster, streams []*liveStream)
	ClusterOnly bool
}

func update(change admin.StreamChange) func(*liveStream) admin.StreamChange {
	return func(*liveStream) admin.StreamChange { return change }
}

// Operations lists every operation.
var Operations = []Operation{
	{Name: "add-shards", change: addShards, refusedFor: []string{"Postgres"}},
	{Name: "retain-age", change: update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 1 << 30, MaxAge: admin.Duration(240 * time.Hour)}})},
	{Name: "retain-bytes", change: update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 256 << 20}})},
	{
		Name: "reject-when-full", refusedFor: []string{"Postgres"},
		change: update(admin.StreamChange{Retention: &admin.Retention{MaxBytes: 256 << 20, OnFull: "RejectNew"}}),
	},
	{Name: "queue", change: update(admin.StreamChange{Queue: &admin.Queue{Entries: 9000, Bytes: 32 << 20}})},
	{Name: "catch-up", change: update(admin.StreamChange{Queue: &admin.Queue{OnFull: "CatchUp"}}), refusedFor: []string{"Memory"}},
	{Name: "tail", change: update(admin.StreamChange{TailBytes: new(int64(4 << 20))})},
	{Name: "fsync", change: update(admin.StreamChange{Fsync: &admin.Fsync{Mode: "Interval"}}), refusedFor: []string{"Memory", "Quorum", "Postgres"}},
	{Name: "owner", change: update(admin.StreamChange{Owner: &admin.Owner{Namespace: "shop", Name: "orders", UID: "1"}})},
	{Name: "end-subscriptions", run: endSubscriptions},
	{Name: "recreate", run: recreateStreams},
	{Name: "transfer-leaders", run: transferLeaders, ClusterOnly: true},
	{Name: "drain", run: drainOwners, ClusterOnly: true},
}

func (op *Operation) apply(c *Cluster, streams []*liveStream) {
	c.T.Helper()
	if op.run != nil {
		op.run(c, streams)
		return
	}
	for _, s := range streams {
		change := op.change(s)
		err := c.Administer(func(ctx context.Context, a *admin.Client) error {
			_, err := a.UpdateStream(ctx, AdminName(s.name), change)
			return err
		})
		if refuse := slices.Contains(op.refusedFor, s.durability); refuse != (err != nil) {
			c.T.Errorf("%s of %s: got error %v, want an error: %t", op.Name, s.name, err, refuse)
		}
	}
}

// Administer sends a request to one broker after another, until it succeeds or fails permanently.
func (c *Cluster) Administer(request func(context.Context, *admin.Client) error) (permanent error) {
	c.T.Helper()
	attempt := 0
	testkit.Retry(c.T, "an admin request", 100*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		attempt++
		c.WakeWorkloads()
		err := request(ctx, c.Admin(c.Members[attempt%len(c.Members)]))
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
func endSubscriptions(c *Cluster, streams []*liveStream) {
	for _, s := range streams {
		s.awaitTraffic()
		for _, m := range c.Members {
			list, err := c.Admin(m).Subscriptions(c.T.Context(), admin.SubscriptionQuery{Stream: AdminName(s.name)})
			testkit.Must(c.T, err)
			for _, sub := range list.Subscriptions {
				c.WakeWorkloads()
				testkit.Must(c.T, ignoreNotFound(c.Admin(m).EndSubscription(c.T.Context(), sub.ID)))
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
func recreateStreams(c *Cluster, streams []*liveStream) {
	for i, s := range streams {
		s.awaitTraffic()
		s.locked(func() { s.deleting = true })
		c.deleteStream(s.name)
		s.awaitDeletion()
		streams[i] = c.createLive(s.name, s.durability, false, s)
	}
}

func (c *Cluster) deleteStream(name string) {
	c.T.Helper()
	testkit.Must(c.T, c.Administer(func(ctx context.Context, a *admin.Client) error {
		return ignoreNotFound(a.DeleteStream(ctx, AdminName(name)))
	}))
}

// transferLeaders moves the leadership of every group, then balances the leaders again.
func transferLeaders(c *Cluster, _ []*liveStream) {
	c.UntilInSync()
	status, err := c.Status()
	testkit.Must(c.T, err)
	for _, g := range status.Groups {
		to := g.Members[slices.IndexFunc(g.Members, func(m admin.ClusterMember) bool { return m.Voter && m.Node != g.Leader })].Node
		err := c.Administer(func(ctx context.Context, a *admin.Client) error { return a.TransferLeader(ctx, g.Group, to, "") })
		if err != nil && c.Sim != nil && strings.Contains(err.Error(), "its clock is wrong") {
			if _, stepped := c.Sim.SteppedClocks.Load(to); stepped {
				continue // a broker with a wrong clock must not lead
			}
		}
		testkit.Must(c.T, err)
	}
	testkit.Must(c.T, c.Administer(func(ctx context.Context, a *admin.Client) error { return a.BalanceLeaders(ctx, "") }))
}

// drainOwners drains the broker that serves the first shard of each stream, until the shard has moved.
func drainOwners(c *Cluster, streams []*liveStream) {
	for _, s := range streams {
		s.locked(func() { s.mayLose = s.durability == "Memory" })
	}
	for _, s := range streams {
		owner := c.Leader(s.name, 0)
		testkit.Must(c.T, c.Administer(func(ctx context.Context, a *admin.Client) error { return a.DrainBroker(ctx, owner.NodeID(), "") }))
		if s.durability == "Postgres" { // every broker serves it, so the shard does not move
			c.UntilDrained(owner)
		} else {
			c.Leader(s.name, 0, owner)
		}
		testkit.Must(c.T, c.Administer(func(ctx context.Context, a *admin.Client) error { return a.UndrainBroker(ctx, owner.NodeID(), "") }))
	}
}

// createLive creates a stream and starts its clients. previous is the deleted stream of the same name, or nil.
func (c *Cluster) createLive(name, durability string, undisturbed bool, previous *liveStream) *liveStream {
	c.T.Helper()
	c.Create(name, durability, func(s *admin.StreamSpec) {
		s.Shards, s.Queue.Entries = 2, 8192
		switch durability {
		case "Memory":
			s.TailBytes = 8 << 20
		case "Postgres": // deletion keeps the rows, so each stream needs a new name in the database
			s.Shards, s.Database = 1, admin.Database{DSNFile: "dsn", Stream: fmt.Sprint("s", time.Now().UnixNano())}
		}
	})
	if c.Relay != nil {
		return c.startLive(name, durability, undisturbed, previous, c.Dial(c.Relay, FirstAddrOnly))
	}
	return c.startLive(name, durability, undisturbed, previous, c.Dial(c.Members[0]))
}

// Administrator draws operations among the faults of a random-fault test.
type Administrator struct {
	w       *Load
	rng     *rand.Rand
	streams []*liveStream
}

// NewAdministrator creates one stream of each durability and starts its clients.
func NewAdministrator(w *Load, rng *rand.Rand, durabilities ...string) *Administrator {
	a := &Administrator{w: w, rng: rng}
	for _, d := range durabilities {
		a.streams = append(a.streams, w.Cluster.createLive("administered-"+d, d, false, nil))
	}
	return a
}

// Around draws an operation for a fault. A stream update is sent while the fault lasts and repeated after it. Any other
// operation needs every broker, so it precedes the fault, which then interrupts its background work.
func (a *Administrator) Around(fault func()) {
	c, op := a.w.Cluster, &Operations[a.rng.IntN(len(Operations))]
	if a.rng.IntN(4) == 0 {
		op = &Operations[0]
	}
	a.w.Logf("%s", op.Name)
	if op.run != nil {
		c.StartAll()
		op.apply(c, a.streams)
		fault()
		return
	}
	ctx, cancel := context.WithCancel(c.T.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	changes := map[*liveStream]admin.StreamChange{}
	for _, s := range a.streams {
		change, via := op.change(s), c.Admin(c.Members[a.rng.IntN(len(c.Members))])
		delay := time.Duration(a.rng.Int64N(int64(500 * time.Millisecond)))
		changes[s] = change
		sending.Go(func() {
			time.Sleep(delay)
			_, _ = via.UpdateStream(ctx, AdminName(s.name), change) // the repetition checks the outcome
		})
	}
	fault()
	again := *op
	again.change = func(s *liveStream) admin.StreamChange { return changes[s] }
	again.apply(c, a.streams)
}

// Finish stops the clients of the administered streams and checks their records.
func (a *Administrator) Finish() {
	for _, s := range a.streams {
		s.finish()
	}
}

// LifecycleBrokers is one more than the number of replicas, so that a drain moves replicas.
const LifecycleBrokers = 4

// RunOperation applies an operation to one stream of each durability under load.
func (c *Cluster) RunOperation(op *Operation, durabilities ...string) {
	c.T.Helper()
	if len(c.Members) > 1 {
		c.UntilSettled()
	}
	var streams []*liveStream
	for _, d := range durabilities {
		name := op.Name + "-" + d
		defer c.deleteStream(name)
		streams = append(streams, c.createLive(name, d, op.change != nil, nil))
	}
	op.apply(c, streams)
	for _, s := range streams {
		s.finish()
	}
}
