package stream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// Proposer takes the publishes of a replicated shard on their way to the replicas.
type Proposer interface {
	// Propose never blocks. It calls p.Done exactly once: with what [Shard.Apply] said
	// of it, with a refusal, or with an error that wraps ErrOutcomeUnknown.
	Propose(s *Shard, p *Publish)
}

// Replicated is what makes a shard a replica.
type Replicated struct {
	Proposer Proposer
	// Log holds what was applied, perhaps more than State knows of: that is then
	// applied again and skipped.
	Log Log
	// State is where the shard stands. Of a new shard only First and Next are set, equal.
	State ReplicaState
	// Damaged is told when a reader meets damage in the log. It must not block. nil: nobody is.
	Damaged func(error)
}

// ReplicaState is what a replica knows beside its log: the same on all replicas that
// have applied the same.
type ReplicaState struct {
	First     uint64 // offset of the first record ever
	Next      uint64
	Oldest    uint64 // readers are told that older ones are gone
	Term      uint64 // of the newest record; 0: there is none
	Sealed    bool   // nothing is appended any more
	Producers []byte // what is remembered of idempotent producers; nil: nothing
	Tables    *shardstate.State
}

// Batch is one publish as the replicas agreed on it.
type Batch struct {
	Records            wire.Records
	HasProducer        bool
	Producer, Sequence uint64
	// NoRoom says that the leader has no room for it: it is answered if it was written
	// before, and else refused with ErrNoRoom.
	NoRoom  bool
	Command shardstate.Command
}

// IsCommand reports whether Command is executed instead of appending Records.
func (b *Batch) IsCommand() bool { return b.Command.Machine != 0 }

// replicaShard is one replica of a Quorum shard. Its mutable fields belong to the goroutine that calls Apply.
type replicaShard struct {
	external
	localLog
	onCorruption func(error) // Replicated.Damaged

	first     uint64
	term      uint64
	publishes []Publish // scratch of Apply
	encoded   []byte    // the producers as of encodedAt changes; never changed
	encodedAt uint64
}

var errNotReplica = errors.New("stream: the shard is not a replica")

// OpenReplica makes a shard whose order is decided elsewhere: publishes go to the
// proposer, records come through Apply. It does not lead.
func OpenReplica(cfg Config, r Replicated) (*Shard, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if r.Proposer == nil || r.Log == nil {
		return nil, errors.New("stream: a replica needs a proposer and a log")
	}
	cfg.setDefaults()
	s := newShard(cfg)
	w := &replicaShard{localLog: localLog{r.Log}, onCorruption: r.Damaged}
	w.shard, w.proposer, s.writer, s.store = s, r.Proposer, w, w
	if err := s.Restore(r.State); err != nil {
		return nil, err
	}
	return s, nil
}

func (r *replicaShard) oldest() uint64 {
	return max(r.firstReadable.Load(), r.log.Oldest(), r.shard.trimmed())
}

func (r *replicaShard) confirmLeader(ctx context.Context) error {
	if c, ok := r.proposer.(LeaderConfirmer); ok {
		return c.ConfirmLeader(ctx)
	}
	return notLeading()
}

// State is the shard as of the last Apply. The applying goroutine's.
func (s *Shard) State() ReplicaState {
	e := s.external()
	st := ReplicaState{First: s.cfg.First, Next: e.next, Oldest: e.firstReadable.Load(), Sealed: e.sealed}
	if r, ok := s.store.(*replicaShard); ok {
		st.First, st.Term, st.Producers, st.Tables = r.first, r.term, r.encode(), s.Tables()
	}
	return st
}

// encode gives the bytes of before while nothing has changed: snapshots of a group take
// all shards, of which few have.
func (r *replicaShard) encode() []byte {
	ps := r.producers
	if len(ps.byID) == 0 {
		return nil
	}
	if r.encoded == nil || r.encodedAt != ps.changes {
		r.encoded, r.encodedAt = ps.snapshot(), ps.changes
	}
	return r.encoded
}

// Restore puts the shard where another replica stands. What lies between State.Oldest
// and State.Next is to be in the log before anybody reads. The applying goroutine's.
func (s *Shard) Restore(st ReplicaState) error {
	r, ok := s.store.(*replicaShard)
	if !ok {
		return errNotReplica
	}
	if st.Next < st.First || st.Oldest > st.Next {
		return fmt.Errorf("stream: %s shard %d: invalid replica state: first offset %d, next %d, oldest %d", s.cfg.Name, s.cfg.Shard, st.First, st.Next, st.Oldest)
	}
	producers := newProducers()
	if len(st.Producers) > 0 {
		if err := producers.restore(st.Producers); err != nil {
			return err
		}
	}
	r.first = st.First
	r.firstReadable.Store(max(st.Oldest, st.First))
	r.term = st.Term
	r.producers, r.next, r.encoded = producers, st.Next, nil
	s.state.current.Store(st.Tables)
	s.mark.Store(st.Next)
	s.watchers.wake()
	if st.Sealed {
		s.Seal()
	}
	return nil
}

// Seal refuses all later batches, ends readers with EndDeleted behind what is there,
// and gives the end. The applying goroutine's.
func (s *Shard) Seal() (end uint64) {
	e := s.external()
	e.sealed = true
	s.endSubscriptions(EndDeleted)
	return e.next
}

// TrimBefore moves the first offset that can be read. The applying goroutine's.
func (s *Shard) TrimBefore(oldest uint64) {
	e := s.external()
	e.firstReadable.Store(max(e.firstReadable.Load(), min(oldest, e.next)))
}

// Repaired says that the log can be read again where Damaged had said it cannot.
func (s *Shard) Repaired() { s.damaged.Store(nil) }

// notLeading refuses what only the leader takes.
func notLeading() *Error {
	return &Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: ReasonMoving,
		RetryAfter: 100 * time.Millisecond, Message: "another broker leads the shard, or leadership is changing", Err: ErrNotLeader,
	}
}
