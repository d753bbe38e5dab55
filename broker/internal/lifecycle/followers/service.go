package followers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/base/sharedcall"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

var errUnreadable = fmt.Errorf("this replica cannot serve subscribers: %w", stream.ErrNotLeader)

// Config configures a Service. Only SpreadThreshold is optional.
type Config struct {
	Self    string
	Peers   *peer.Transport
	Cluster *cluster.Cluster
	Replica func(group uint32) *replica.Group // returns nil if this broker has no replica
	Leaving func() bool                       // reports whether the broker is shutting down

	// SpreadThreshold replaces defaultSpreadThreshold.
	SpreadThreshold int
}

// Service is a broker's part in follower reads.
type Service struct {
	cfg      Config
	barriers [catalog.MaxDataGroups + 1]*sharedcall.Group
	admitted chan admission
	checker  *checker
	balancer balancer
}

// New returns a Service that responds to other brokers. The caller must start Run.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, admitted: make(chan admission)}
	s.checker = newChecker(func(ctx context.Context, id replicaID) bool {
		readable, err := methodCheck.call(ctx, cfg.Peers, id.node, id.group)
		return err == nil && readable
	})
	s.balancer.ask = func(ctx context.Context, node string, id ShardID) (int, error) {
		if n, ok := Counts(ctx, cfg.Peers, node, []ShardID{id})[id]; ok {
			return n, nil
		}
		return 0, errUnreadable
	}
	for i := range s.barriers {
		s.barriers[i] = sharedcall.New()
	}
	methodIndex.handle(cfg.Peers, s.confirmedIndex)
	methodCount.handle(cfg.Peers, s.count)
	methodLoad.handle(cfg.Peers, s.load)
	methodCheck.handle(cfg.Peers, func(ctx context.Context, group uint32) (bool, error) { return s.catchUp(ctx, group) == nil, nil })
	methodCommits.handle(cfg.Peers, func(_ context.Context, groups []uint32) (map[uint32]uint64, error) {
		s.announcePromptly(groups...)
		return s.commits(groups), nil
	})
	return s
}

// Eligible reports whether zone is this broker's, and the shard is of a kind that followers serve.
func (s *Service) Eligible(st *stream.Stream, shard uint32, zone string) bool {
	self, _ := s.cfg.Cluster.State().Broker(s.cfg.Self)
	return zone == self.Zone && s.entry(st, shard) != nil
}

// entry returns the catalog's entry for a stream, or nil unless followers may serve the shard.
func (s *Service) entry(st *stream.Stream, shard uint32) *catalog.Entry {
	e := s.cfg.Cluster.State().ByIncarnation(st.Incarnation)
	if e == nil || e.Spec.Durability != catalog.Quorum || e.Spec.Name.IsCache() || shard >= uint32(len(e.Places)) {
		return nil
	}
	return e
}

// Open admits a subscriber to this broker's replica of a shard. An error wraps stream.ErrNotLeader.
func (s *Service) Open(ctx context.Context, st *stream.Stream, shard uint32) (*stream.Following, error) {
	e := s.entry(st, shard)
	if e == nil || !s.cfg.Cluster.Serves(capability.FollowerReads) {
		return nil, errUnreadable
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	a := admission{group: e.Places[shard].Group, at: time.Now()}
	g := s.cfg.Replica(a.group)
	if err := s.catchUp(ctx, a.group); err != nil || g == nil {
		return nil, errors.Join(errUnreadable, err)
	}
	if a.period = g.Follow(replica.ShardKey(backend.Key(e, int(shard)))); a.period == nil {
		return nil, errUnreadable
	}
	select {
	case s.admitted <- a:
		return a.period, nil
	case <-ctx.Done():
		return nil, errUnreadable
	}
}

// catchUp waits until the local replica has applied every entry that was committed before the call.
func (s *Service) catchUp(ctx context.Context, group uint32) error {
	g := s.cfg.Replica(group)
	if g == nil || !g.Readable() || s.isLeaving(group) {
		return errUnreadable
	}
	return s.barriers[group].Do(ctx, func(ctx context.Context) error {
		st := g.State()
		if !st.LeaderKnown || st.Leading {
			return errUnreadable
		}
		index, err := methodIndex.call(ctx, s.cfg.Peers, st.Leader.Node, group)
		if err != nil {
			return err
		}
		for delays := sleep.Doubling(time.Millisecond, 20*time.Millisecond); g.State().Applied < index; {
			if err := sleep.For(ctx, delays.NextBackOff()); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Service) confirmedIndex(ctx context.Context, group uint32) (uint64, error) {
	if g := s.cfg.Replica(group); g != nil {
		s.announcePromptly(group)
		return g.ReadIndex(ctx)
	}
	return 0, stream.ErrNotLeader
}

// announcePromptly shortens the delay with which the followers of groups learn of commits, because they have subscribers.
func (s *Service) announcePromptly(groups ...uint32) {
	for _, id := range groups {
		if q, ok := s.cfg.Cluster.Group(id); ok {
			q.AnnouncePromptly(maxLag)
		}
	}
}

// commits returns the commit index of each of the groups that has a replica on this broker.
func (s *Service) commits(groups []uint32) map[uint32]uint64 {
	out := map[uint32]uint64{}
	for _, id := range groups {
		if q, ok := s.cfg.Cluster.Group(id); ok {
			out[id] = q.State().Commit
		}
	}
	return out
}

// isLeaving reports whether this broker is about to stop, or to give up its replica of a group.
func (s *Service) isLeaving(group uint32) bool {
	state := s.cfg.Cluster.State()
	self, _ := state.Broker(s.cfg.Self)
	g, _ := state.Group(group)
	return s.cfg.Leaving() || self.Draining || !slices.Contains(g.Target, s.cfg.Self)
}
