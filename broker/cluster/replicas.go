package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
)

// maxRetryDelay limits the backoff after repeated failures to reconcile replicas.
const maxPause = 10 * time.Second

// replicaManager opens and closes this broker's replicas to match the catalog. Each open replica has a
// goroutine that reconciles the group's membership while this broker leads it.
type replicas struct {
	c    *Cluster
	wake kick

	open atomic.Pointer[map[uint32]*replica] // copy-on-write; writers hold mu
	// failed has the error of each replica that the last attempt could not open. It is replaced as a whole.
	failed atomic.Pointer[map[uint32]error]

	mu sync.Mutex

	// purged contains the unassigned groups that are known to have no local data. Only run uses it.
	settled map[uint32]bool

	cancel context.CancelFunc // stops run
	done   chan struct{}
}

// replica is an open local replica of a group.
type replica struct {
	lastStep  time.Time // time of the last membership change; used only by stepOnce
	successor string    // see membershipView.successor; used only by stepOnce

	id      uint32
	group   *quorum.Group
	machine quorum.Machine
	wake    kick                   // signals that the membership may need to change
	next    atomic.Pointer[string] // describes the pending membership step, for status reports
	stop    context.CancelFunc
	done    chan struct{}
}

func newReplicas(c *Cluster) *replicas {
	r := &replicas{c: c, wake: newKick(), settled: make(map[uint32]bool)}
	r.open.Store(&map[uint32]*replica{})
	r.failed.Store(&map[uint32]error{})
	return r
}

func (r *replicas) group(id uint32) (*quorum.Group, bool) {
	have, ok := (*r.open.Load())[id]
	if !ok {
		return nil, false
	}
	return have.group, true
}

// list returns the open replicas, including the metadata group's, sorted by id.
func (r *replicas) list() []*replica {
	open := *r.open.Load()
	out := make([]*replica, 0, len(open))
	for _, have := range open {
		out = append(out, have)
	}
	slices.SortFunc(out, func(a, b *replica) int { return int(a.id) - int(b.id) })
	return out
}

// wakeAll triggers a reconcile of the set of replicas and of each group's membership.
func (r *replicas) look() {
	r.wake.now()
	for _, have := range *r.open.Load() {
		have.wake.now()
	}
}

// add registers an opened group and starts its membership goroutine.
func (r *replicas) adopt(id uint32, g *quorum.Group, m quorum.Machine) {
	ctx, cancel := context.WithCancel(r.c.ctx)
	have := &replica{id: id, group: g, machine: m, wake: newKick(), stop: cancel, done: make(chan struct{})}
	r.replace(func(open map[uint32]*replica) { open[id] = have })
	r.c.wg.Go(func() {
		defer close(have.done)
		r.c.converge(ctx, have)
	})
}

func (r *replicas) replace(change func(map[uint32]*replica)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := maps.Clone(*r.open.Load())
	change(next)
	r.open.Store(&next)
}

func (r *replicas) start() {
	ctx, cancel := context.WithCancel(r.c.ctx)
	r.cancel, r.done = cancel, make(chan struct{})
	r.c.wg.Go(func() {
		defer close(r.done)
		r.follow(ctx)
	})
}

// stop stops all membership goroutines and closes the data groups concurrently. The metadata group stays open.
func (r *replicas) stop(ctx context.Context) error {
	if r.cancel != nil {
		r.cancel()
		longer, cancel := orderly(ctx)
		defer cancel()
		select {
		case <-r.done:
		case <-longer.Done():
			return fmt.Errorf("cluster: close replicas: %w", longer.Err())
		}
	}
	var mu sync.Mutex
	var errs []error
	var wg sync.WaitGroup
	for _, have := range r.list() {
		wg.Go(func() {
			var err error
			if have.stop(); have.id != catalog.MetadataGroup {
				err = r.shut(ctx, have)
			}
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// run reconciles the replicas after each catalog change, and retries failures with backoff.
func (r *replicas) follow(ctx context.Context) {
	failures := 0
	for {
		changed := r.c.Changed()
		err := r.match(ctx)
		if err != nil && ctx.Err() == nil {
			r.c.cfg.Log.Error("failed to reconcile replicas with the catalog; retrying", "error", err)
		}
		var retry <-chan time.Time
		if failures++; err == nil {
			failures = 0
		} else {
			retry = time.After(jittered(min(r.c.cfg.Timings.Retry*time.Duration(failures), maxPause))) // garbage collected if it never fires
		}
		select {
		case <-changed:
		case <-r.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// reconcile opens the replicas assigned to this broker and removes the others.
func (r *replicas) match(ctx context.Context) error {
	var errs []error
	failed := map[uint32]error{}
	defer r.failed.Store(&failed)
	var unassigned []uint32
	for _, g := range r.c.State().Groups() {
		if g.ID == catalog.MetadataGroup {
			continue
		}
		errs = append(errs, r.closeDiverged(ctx, g.ID))
		have := (*r.open.Load())[g.ID]
		switch holds := holdsGroup(&g, r.c.cfg.Self); {
		case holds && have == nil:
			delete(r.settled, g.ID)
			if err := r.openGroup(ctx, &g); err != nil {
				errs, failed[g.ID] = append(errs, err), err
			}
		case !holds && !r.settled[g.ID]:
			unassigned = append(unassigned, g.ID)
		}
	}
	for _, id := range unassigned { // last, because each can wait for another broker
		errs = append(errs, r.drop(ctx, id, (*r.open.Load())[id]))
	}
	return errors.Join(errs...)
}

// needsReplica reports whether a server is in a group's target or is still one of its members.
func holdsGroup(g *catalog.Group, self quorum.Server) bool {
	return slices.Contains(g.Target, self.Node) || slices.ContainsFunc(g.Members, func(m catalog.Member) bool {
		return m.Node == self.Node && m.Instance == self.Instance
	})
}

// openGroup opens the local replica of a group. A group without reported members has not been bootstrapped. It
// is initially assigned only to the cluster's bootstrap broker, which bootstraps it here.
func (r *replicas) openGroup(ctx context.Context, g *catalog.Group) error {
	c := r.c
	m, onLeader, err := c.cfg.NewMachine(g.ID)
	if err != nil {
		return fmt.Errorf("cluster: create state machine of group %d: %w", g.ID, err)
	}
	cfg := quorum.GroupConfig{Machine: m, MinTerm: g.Term, OnDiverged: r.wake.now, OnLeader: func(l quorum.Leadership) {
		if onLeader != nil {
			onLeader(l)
		}
		c.led(g.ID)
	}}
	if len(g.Members) == 0 && slices.Equal(g.Target, []string{c.cfg.Self.Node}) {
		cfg.Bootstrap = []quorum.Server{c.cfg.Self}
	}
	cfg.ForceSoleVoter = c.cfg.Book.Recovering()
	group, err := c.cfg.Node.Open(ctx, g.ID, cfg)
	if err != nil {
		if damaged, ok := errors.AsType[*quorum.DamagedError](err); ok {
			// Corruption is permanent, and a partly working broker would mislead its peers, so stop the
			// broker.
			c.fail(refuse(CodeDamaged, "%v: to rebuild this broker from the other replicas, start it with an empty data directory", damaged))
		}
		if c.cfg.Stopped != nil {
			err = errors.Join(err, c.cfg.Stopped(ctx, g.ID, false))
		}
		return fmt.Errorf("cluster: open group %d: %w", g.ID, err)
	}
	if c.cfg.Started != nil {
		c.cfg.Started(g.ID, group)
	}
	r.adopt(g.ID, group, m)
	c.cfg.Log.Info("opened a replica", "group", g.ID)
	return nil
}

// removeReplica deletes the local data of an unassigned group. It first closes the replica, if it is open, so
// that it acknowledges no more entries. If the latest catalog then still omits this broker, no majority can
// depend on the data.
func (r *replicas) drop(ctx context.Context, id uint32, have *replica) error {
	c := r.c
	verified := have != nil && have.followsOrLeads()
	if have != nil {
		if err := r.shut(ctx, have); err != nil {
			return err
		}
	}
	sync, cancel := context.WithTimeout(ctx, c.cfg.Timings.Change)
	defer cancel()
	if err := c.Sync(sync); err != nil {
		return fmt.Errorf("cluster: sync catalog before removing the replica of group %d: %w", id, err)
	}
	if g, ok := c.State().Group(id); ok && holdsGroup(&g, c.cfg.Self) {
		return nil // reassigned to this broker; the next reconcile reopens it
	}
	if !verified {
		if err := c.quarantineIfDiverged(sync, id); err != nil {
			return fmt.Errorf("cluster: check the replica of group %d before removing it: %w", id, err)
		}
	}
	if err := c.cfg.Node.Remove(id); err != nil {
		return fmt.Errorf("cluster: remove group %d: %w", id, err)
	}
	if c.cfg.Stopped != nil {
		if err := c.cfg.Stopped(ctx, id, true); err != nil {
			return fmt.Errorf("cluster: remove data of group %d: %w", id, err)
		}
	}
	r.settled[id] = true
	if have != nil {
		c.cfg.Log.Info("removed a replica", "group", id)
	}
	return nil
}

// closeReplica stops a replica's membership goroutine and closes its group.
func (r *replicas) shut(ctx context.Context, have *replica) error {
	have.stop()
	longer, cancel := orderly(ctx)
	defer cancel()
	if err := closeGroup(ctx, longer, have.group); err != nil {
		return fmt.Errorf("cluster: close group %d: %w", have.id, err)
	}
	r.replace(func(open map[uint32]*replica) { delete(open, have.id) })
	<-have.done
	var err error
	if r.c.cfg.Stopped != nil {
		err = r.c.cfg.Stopped(longer, have.id, false)
	}
	r.c.leaders.notify()
	return err
}
