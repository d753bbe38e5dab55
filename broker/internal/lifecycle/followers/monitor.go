package followers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
	"felix.dev/felix/broker/stream"
)

const (
	// pollInterval is the shortest time between two requests for a voter's commit indexes.
	pollInterval = 250 * time.Millisecond
	// maxLag is how long a voter's commit index counts as current.
	maxLag = 1300 * time.Millisecond
	// electionTime is how long a follower assumes that a silent leader is being replaced.
	electionTime = 3 * time.Second
	// leaveTime is the time over which an intact follower moves its subscribers.
	leaveTime = 1500 * time.Millisecond
	// idleTime is how long a period without subscribers lasts after its latest admission.
	idleTime = 10 * time.Second
)

// admission reports that a replica was current at a time, and has a new subscriber.
type admission struct {
	group  uint32
	period *stream.Following
	at     time.Time
}

// sample is a voter's commit index, and the time at which it was requested.
type sample struct {
	node  string
	index uint64
	at    time.Time
}

// pollResult is a voter's response to methodCommits. It has no commit indexes if the call failed.
type pollResult struct {
	node    string
	commits map[uint32]uint64
	at      time.Time
}

// followedGroup is a local replica that has subscribers.
type followedGroup struct {
	periods    map[*stream.Following]time.Time // the latest admission to each
	admittedAt time.Time
	samples    []sample
	leaveBy    time.Time // zero unless the replica is leaving
}

// Run evicts the subscribers of replicas that fall behind or leave. When ctx ends, it evicts all subscribers and returns.
func (s *Service) Run(ctx context.Context) {
	m := monitor{Service: s, groups: map[uint32]*followedGroup{}, polling: map[string]bool{}, results: make(chan pollResult)}
	defer m.calls.Wait()
	var tick <-chan time.Time
	for {
		if tick == nil && len(m.groups) > 0 {
			tick = time.After(stream.RedirectInterval)
		}
		select {
		case a := <-s.admitted:
			m.admit(a)
		case id := <-s.checker.background:
			m.calls.Go(func() { s.checker.check(ctx, id) })
		case r := <-m.results:
			m.record(r)
		case <-tick:
			tick = nil
			maps.DeleteFunc(m.groups, func(id uint32, g *followedGroup) bool { return !m.check(id, g) })
			m.poll(ctx)
		case <-ctx.Done():
			for id, g := range m.groups {
				g.end(s.leader(id))
			}
			return
		}
	}
}

// monitor is the state of Run.
type monitor struct {
	*Service

	groups   map[uint32]*followedGroup
	polling  map[string]bool // nodes with a call in flight
	polledAt time.Time
	results  chan pollResult
	calls    sync.WaitGroup
}

func (m *monitor) admit(a admission) {
	g := m.groups[a.group]
	if g == nil {
		g = &followedGroup{periods: map[*stream.Following]time.Time{}}
		m.groups[a.group] = g
	}
	if g.periods[a.period] = a.at; a.at.After(g.admittedAt) {
		g.admittedAt = a.at
	}
}

// poll sends one request to each broker that votes in a followed group.
func (m *monitor) poll(ctx context.Context) {
	now := time.Now()
	if now.Sub(m.polledAt) < pollInterval {
		return
	}
	m.polledAt = now
	byNode := map[string][]uint32{}
	for id := range m.groups {
		assigned, _ := m.cfg.Cluster.State().Group(id)
		for _, member := range assigned.Members {
			if member.Voter && !m.polling[member.Node] {
				byNode[member.Node] = append(byNode[member.Node], id)
			}
		}
	}
	for node, groups := range byNode {
		if node == m.cfg.Self {
			m.record(pollResult{node, m.commits(groups), now})
			continue
		}
		m.polling[node] = true
		m.calls.Go(func() {
			call, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			r := pollResult{node: node, at: now}
			if commits, err := methodCommits.call(call, m.cfg.Peers, node, groups); err == nil {
				r.commits = commits
			}
			select {
			case m.results <- r:
			case <-ctx.Done():
			}
		})
	}
}

func (m *monitor) record(r pollResult) {
	delete(m.polling, r.node)
	for id, index := range r.commits {
		if g := m.groups[id]; g != nil {
			g.samples = append(g.samples, sample{r.node, index, r.at})
		}
	}
}

// check evicts the subscribers that a replica can no longer serve, and reports whether any may remain.
func (m *monitor) check(id uint32, g *followedGroup) bool {
	maps.DeleteFunc(g.periods, func(f *stream.Following, admitted time.Time) bool {
		if !f.InUse() && time.Since(admitted) > idleTime {
			f.End(nil)
		}
		return f.Ended()
	})
	g.samples = slices.DeleteFunc(g.samples, func(s sample) bool { return time.Since(s.at) > maxLag })
	assigned, _ := m.cfg.Cluster.State().Group(id)
	switch r := m.cfg.Replica(id); {
	case r == nil || !r.Readable(), time.Since(g.admittedAt) > maxLag && !isCurrent(progress(r.State()), assigned.Members, g.samples):
		g.end(m.leader(id))
	case m.isLeaving(id):
		g.leave(m.leader(id))
	default:
		g.leaveBy = time.Time{}
	}
	return len(g.periods) > 0
}

// progress returns the index to compare with other voters. During an election that is the last stored entry, because the
// old leader may have announced its last commit to only some followers, and no other broker could take the subscribers.
func progress(st quorum.State) uint64 {
	if st.Applied >= st.Commit && !st.LeaderKnown && time.Since(st.LastContact) < electionTime {
		return st.Last
	}
	return st.Applied
}

// isCurrent reports whether a replica has applied a recent commit index of a majority of the voters, and is not known to
// trail another voter. Samples are in the order of their arrival.
func isCurrent(applied uint64, members []catalog.Member, samples []sample) bool {
	voters, matched := 0, 0
	for _, member := range members {
		if !member.Voter {
			continue
		}
		voters++
		switch oldest := slices.IndexFunc(samples, func(s sample) bool { return s.node == member.Node }); {
		case oldest < 0:
		case samples[oldest].index <= applied:
			matched++
		case time.Since(samples[oldest].at) > maxLag-pollInterval:
			return false
		}
	}
	return matched > voters/2
}

func (g *followedGroup) end(to *stream.Moved) {
	for f := range g.periods {
		f.End(to)
	}
	clear(g.periods)
}

// leave evicts one batch of subscribers.
func (g *followedGroup) leave(to *stream.Moved) {
	if g.leaveBy.IsZero() {
		g.leaveBy = time.Now().Add(leaveTime)
	}
	var waiting []*stream.Subscription
	for f := range g.periods {
		waiting = append(waiting, f.Subscriptions()...)
	}
	n := stream.RedirectBatch(len(waiting), time.Until(g.leaveBy))
	for _, sub := range waiting[:n] {
		sub.Evict(to)
	}
	if n == len(waiting) {
		g.end(to)
	}
}

// leader returns the redirect to a group's leader, or nil if no other broker is known to lead.
func (s *Service) leader(group uint32) *stream.Moved {
	node, term, known := s.cfg.Cluster.Leader(group)
	b, _ := s.cfg.Cluster.State().Broker(node)
	if !known || node == s.cfg.Self || b.Client == "" {
		return nil
	}
	return &stream.Moved{NodeID: node, Addr: b.Client, Generation: term}
}
