package metadata

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/base/election"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/placement"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// deleteWait limits Delete's wait for the tombstone. Delete then returns a retryable error, and the deletion continues.
const deleteWait = 10 * time.Second

var errBootstrapping = &cluster.Error{Code: cluster.CodeNoLeader, Message: "this broker is starting and has no catalog yet", Retry: true}

// Raft is the Store of a cluster member.
type Raft struct {
	// Cluster must be set before any method is called. It cannot be set at construction, because the cluster's
	// callbacks need the registry and the backends, which in turn need this store.
	Cluster *cluster.Cluster

	reported  *catalog.State // the catalog at the previous call of Changes
	creations creations
}

// State returns this broker's copy of the catalog.
func (s *Raft) State() *catalog.State { return s.Cluster.State() }

// Lookup implements Store.
func (s *Raft) Lookup(name catalog.Name) *catalog.Entry { return s.State().Lookup(name) }

// Changes implements Store.
func (s *Raft) Changes() (names []catalog.Name, next <-chan struct{}) {
	next = s.Cluster.Changed()
	state := s.State()
	for change := range state.Changes(s.reported) {
		names = append(names, change.Name)
	}
	s.reported = state
	return names, next
}

// Create implements Store.
func (s *Raft) Create(ctx context.Context, cmd catalog.CreateStream) (*catalog.Entry, bool, error) {
	incarnation, err := catalog.NewIncarnation(rand.Reader)
	if err != nil {
		return nil, false, err
	}
	var unresponsive []string
	if s.Lookup(cmd.Spec.Name) == nil {
		if hasSingleCopy(cmd.Spec) { // a shard on a dead broker could not be used or moved
			unresponsive = s.Cluster.Unresponsive(ctx)
		}
		if err := s.admitShards(cmd.Spec, 0, unresponsive...); err != nil {
			return nil, false, err
		}
	}
	cmd.Incarnation = incarnation
	done := func() {}
	r, err := s.proposeAssignment(ctx, func(v placement.View) catalog.Command {
		done() // the previous attempt was rejected
		cmd.Places, done = s.creations.assign(markDown(v, unresponsive), s.State, cmd)
		return cmd
	})
	done()
	return r.Entry, r.Created, err
}

// Update implements Store.
func (s *Raft) Update(ctx context.Context, n catalog.Name, change catalog.Change) (*catalog.Entry, error) {
	have, err := s.Cluster.State().Get(n)
	if err != nil {
		return nil, err
	}
	if err := checkChange(&have.Spec, change); err != nil {
		return nil, err
	}
	var unresponsive []string
	if grown, shards := have.Spec, intended(change).Shards; shards != nil {
		grown.Shards = *shards
		if hasSingleCopy(grown) && change.Shards != nil && grown.Shards > have.Spec.Shards { // the keys that move depend on one broker
			unresponsive = s.Cluster.Unresponsive(ctx)
		}
		if err := s.admitShards(grown, have.Spec.Shards, unresponsive...); err != nil {
			return nil, err
		}
	}
	r, err := s.proposeAssignment(ctx, func(v placement.View) catalog.Command {
		cmd := catalog.UpdateStream{Name: n, Change: change}
		if e, err := v.State.Get(n); err == nil && change.Shards != nil && *change.Shards > e.Spec.Shards {
			grown := e.Spec
			grown.Shards = *change.Shards
			cmd.Places = placement.Shards(markDown(v, unresponsive), grown, e.Spec.Shards)
		}
		return cmd
	})
	if err != nil {
		return nil, err
	}
	return r.Entry, nil
}

// hasSingleCopy reports whether each shard of a stream is stored on one broker.
func hasSingleCopy(spec catalog.StreamSpec) bool {
	d := spec.Normalized().Durability
	return d == catalog.Durable || d == catalog.Memory
}

func markDown(v placement.View, nodes []string) placement.View {
	for _, node := range nodes {
		v.Down[node] = true
	}
	return v
}

// admitShards returns an error if a broker lacks the memory for the shards from an index on that it would receive.
func (s *Raft) admitShards(spec catalog.StreamSpec, from uint32, unresponsive ...string) error {
	if err := s.Cluster.AdmitShards(placement.Shards(markDown(s.Cluster.View(), unresponsive), spec, from)); err != nil {
		e := stream.NoMemory(err)
		e.Err = nil // the admin API would repeat the cause after the message
		return e
	}
	return nil
}

// Delete implements Store.
func (s *Raft) Delete(ctx context.Context, n catalog.Name, only catalog.Condition) error {
	have, err := s.Cluster.State().Get(n)
	if err != nil {
		return err
	}
	if _, err := s.propose(ctx, catalog.SealStream{Name: n, Incarnation: have.Incarnation, If: only}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deleteWait)
	defer cancel()
	for {
		changed := s.Cluster.Changed()
		st := s.Cluster.State()
		e := st.Lookup(n)
		if e == nil || e.Incarnation != have.Incarnation {
			s.Cluster.Spread(ctx)
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return &stream.Error{
				Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: stream.ReasonOwnerUnavailable,
				Message: fmt.Sprintf("stream deletion is waiting for %d of %d shards to report their final offset; it continues in the background",
					int(e.Spec.Shards)-len(e.Ends), e.Spec.Shards),
			}
		}
	}
}

// ReportEnds implements Store.
func (s *Raft) ReportEnds(ctx context.Context, e *catalog.Entry, ends []catalog.ShardEnd) error {
	_, err := s.propose(ctx, catalog.ReportEnds{Name: e.Spec.Name, Incarnation: e.Incarnation, Ends: ends})
	return err
}

// ReserveOffsets ensures that a memory shard's offsets below upTo are never reused, and returns
// the reserved limit. It reserves a block at a time, because each reservation is a Raft commit.
func (s *Raft) ReserveOffsets(n catalog.Name, shard uint32, upTo uint64) (uint64, error) {
	st := s.Cluster.State()
	e, err := st.Get(n)
	if err != nil {
		return 0, err
	}
	if int(shard) < len(e.Reserved) && e.Reserved[shard] >= upTo {
		return e.Reserved[shard], nil
	}
	if int(shard) >= len(e.Places) { // the stream was recreated with fewer shards
		return 0, fmt.Errorf("broker: offsets of shard %d of %s: %w", shard, n, stream.ErrNotLeader)
	}
	incarnation := e.Incarnation
	mark := upTo + st.Settings().ReserveBlock
	if mark < upTo {
		mark = math.MaxUint64
	}
	ctx, cancel := context.WithTimeout(context.Background(), backend.OperationTimeout)
	defer cancel()
	if _, err := s.propose(ctx, catalog.ReserveOffsets{Marks: []catalog.Mark{{
		Name: n, Incarnation: e.Incarnation, Shard: shard, Epoch: e.Places[shard].Epoch, UpTo: mark,
	}}}); err != nil {
		return 0, err
	}
	if e, err = s.Cluster.State().Get(n); err != nil {
		return 0, err
	}
	// The reservation has no effect if the shard moved or the stream was recreated in the meantime.
	if e.Incarnation != incarnation || int(shard) >= len(e.Reserved) || e.Reserved[shard] < upTo {
		return 0, fmt.Errorf("broker: offsets of shard %d of %s: %w", shard, n, stream.ErrNotLeader)
	}
	return e.Reserved[shard], nil
}

// LatestState returns a catalog that includes every change committed before the call. It outlasts an election.
func (s *Raft) LatestState(ctx context.Context) (st *catalog.State, err error) {
	read := func(ctx context.Context) bool {
		st, err = s.Cluster.LatestState(ctx)
		return err == nil
	}
	if election.Outlast(ctx, read) || ctx.Err() != nil {
		return st, err
	}
	return s.Cluster.LatestState(ctx) // the leader may only be slow
}

// MergeRevocations stores revocations and lifts.
func (s *Raft) MergeRevocations(ctx context.Context, cmd catalog.MergeRevocations) error {
	_, err := s.propose(ctx, cmd)
	return err
}

// MergeSignOuts stores and expires sign-outs.
func (s *Raft) MergeSignOuts(ctx context.Context, cmd catalog.MergeSignOuts) error {
	_, err := s.propose(ctx, cmd)
	return err
}

// proposeAssignment proposes the command that cmd builds from the current cluster view. It tries up to three times if
// the catalog rejects the shard assignment, as after a membership change.
func (s *Raft) proposeAssignment(ctx context.Context, cmd func(placement.View) catalog.Command) (r catalog.Result, err error) {
	const attempts = 3
	for range attempts {
		r, err = s.propose(ctx, cmd(s.Cluster.View()))
		if !errors.Is(err, catalog.ErrPlacement) {
			break
		}
	}
	return r, err
}

func (s *Raft) propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	if s.Cluster.State().Cluster() == "" {
		return catalog.Result{}, errBootstrapping
	}
	r, err := s.Cluster.Propose(ctx, cmd)
	if err != nil {
		return r, err
	}
	return r, r.Err
}
