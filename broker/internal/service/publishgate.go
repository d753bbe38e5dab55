package service

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
	"weak"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

// epochWait is how long a publish waits for the next epoch. It exceeds the times after which an addition is postponed
// and a forwarded publish fails.
const epochWait = 10 * time.Second

// publishGate keeps the order of a broker's publishes to one stream when the epoch changes. All publishes in flight have
// the same epoch. Once a shard rejects one, the gate holds it and all new ones, and routes them again in the next epoch.
// The ingress budgets limit the held publishes.
type publishGate struct {
	svc       *Service
	recording chan struct{} // semaphore of recordWrite

	mu        sync.Mutex
	next      uint64 // the position of the next publish
	epoch     uint32 // of the publishes in flight
	inFlight  int
	held      []*routedPublish // ordered by position
	releasing bool             // whether a goroutine is running release
	// oldestIDs has the last KnownIDs.Oldest of each shard that was asked. It is replaced, never modified.
	oldestIDs map[uint32]uint64
	// idOutages has the shards that do not respond to lookups of message IDs, and when a publish last needed each.
	idOutages map[uint32]time.Time
	// unrecorded has the advisory facts that a goroutine is trying to store in the catalog.
	unrecorded shardplan.Placement
}

type gateKey struct {
	name        stream.Name
	incarnation string
}

// publishGates finds the gate of a stream. A gate exists while a session's route or a publish refers to it.
type publishGates struct {
	mu       sync.Mutex
	byStream map[gateKey]weak.Pointer[publishGate]
	sweepAt  int // the size at which the unused entries are removed
}

func (s *Service) gateOf(st *stream.Stream) *publishGate {
	gs, key := &s.gates, gateKey{st.Name, st.Incarnation}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g := gs.byStream[key].Value(); g != nil {
		return g
	}
	if gs.byStream == nil {
		gs.byStream = make(map[gateKey]weak.Pointer[publishGate])
	} else if len(gs.byStream) >= gs.sweepAt {
		maps.DeleteFunc(gs.byStream, func(_ gateKey, g weak.Pointer[publishGate]) bool { return g.Value() == nil })
		gs.sweepAt = 2 * len(gs.byStream)
	}
	g := &publishGate{svc: s, recording: make(chan struct{}, 1)}
	gs.byStream[key] = weak.Make(g)
	return g
}

// enter reports whether r may be sent now. Otherwise the gate holds it.
func (g *publishGate) enter(r *routedPublish) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r.position = g.next
	g.next++
	if !g.releasing && g.tryStart(r.stream.Epoch) {
		return true
	}
	g.hold(r)
	return false
}

// tryStart counts a publish as in flight, unless publishes of another epoch are. The caller holds mu.
func (g *publishGate) tryStart(epoch uint32) bool {
	if g.inFlight > 0 && g.epoch != epoch {
		return false
	}
	g.epoch = epoch
	g.inFlight++
	return true
}

// leave ends an attempt, and holds r if it needs another.
func (g *publishGate) leave(r *routedPublish, again bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight--; again {
		g.hold(r)
	}
}

// hold queues r. The caller holds mu.
func (g *publishGate) hold(r *routedPublish) {
	if r.deadline.IsZero() {
		r.deadline = time.Now().Add(epochWait)
	}
	i, _ := slices.BinarySearchFunc(g.held, r.position, func(h *routedPublish, position uint64) int { return cmp.Compare(h.position, position) })
	if g.held = slices.Insert(g.held, i, r); !g.releasing {
		g.releasing = true
		g.svc.Go(g.release)
	}
}

// release sends or fails the held publishes, oldest first.
func (g *publishGate) release() {
	for r := g.oldest(); r != nil; r = g.oldest() {
		ctx, cancel := context.WithDeadline(g.svc.polls, r.deadline)
		var done bool
		err := g.svc.awaitLeader(ctx, epochWait, func() bool {
			done = g.tryRelease(r)
			return !done
		})
		if cancel(); !done {
			g.fail(r, cmp.Or(err, error(addingShardsError())))
		}
	}
}

// oldest returns the oldest held publish. If there is none, it opens the gate and returns nil.
func (g *publishGate) oldest() *routedPublish {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.held) == 0 {
		g.held, g.releasing = nil, false
		return nil
	}
	return g.held[0]
}

// tryRelease sends r if it can, and reports whether r has ceased to be the oldest held publish.
func (g *publishGate) tryRelease(r *routedPublish) bool {
	st, err := g.svc.Directory.Stream(r.stream.Name)
	switch {
	case err != nil:
		g.fail(r, AsError(err))
		return true
	case st.Incarnation != r.stream.Incarnation:
		g.fail(r, Errorf(wire.CodeNotFound, "stream %s was deleted, and another stream has its name", st.Name))
		return true
	case r.rejected && st.Epoch <= r.stream.Epoch:
		g.svc.RefreshShards(st.Name)
		return false
	case st.Epoch > r.stream.Epoch:
		g.reroute(st)
	}
	g.mu.Lock()
	if overtaken := g.held[0] != r; overtaken || !g.tryStart(r.stream.Epoch) {
		g.mu.Unlock()
		return overtaken
	}
	g.held[0], g.held = nil, g.held[1:]
	g.mu.Unlock()
	r.send()
	return true
}

// reroute routes the held publishes of earlier epochs. It runs their lookups concurrently, under one deadline.
func (g *publishGate) reroute(st *stream.Stream) {
	const concurrency = 64
	g.mu.Lock()
	held := slices.Clone(g.held)
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(g.svc.polls, leaderWait)
	defer cancel()
	var routing sync.WaitGroup
	for share := range slices.Chunk(held, len(held)/concurrency+1) {
		routing.Go(func() {
			for _, r := range share {
				if st.Epoch > r.stream.Epoch {
					r.routeErr = r.route(ctx, st)
				}
			}
		})
	}
	routing.Wait()
}

func (g *publishGate) fail(r *routedPublish, err error) {
	g.mu.Lock()
	i := slices.Index(g.held, r)
	g.held = slices.Delete(g.held, i, i+1)
	g.mu.Unlock()
	r.finish(stream.Result{Err: err})
}
