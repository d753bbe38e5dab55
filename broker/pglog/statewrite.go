package pglog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	// maxPendingCommandBytes is the size of the command queue at which further commands are rejected as overloaded.
	maxPendingCommandBytes = 16 << 20
	commandOverhead        = 256
)

type submission struct {
	shardstate.Command
	done func(result any, err error)
}

func (s *stateStore) Submit(c shardstate.Command, done func(result any, err error)) {
	if err := s.enqueue(submission{c, done}); err != nil {
		done(nil, err)
	}
}

func (s *stateStore) enqueue(c submission) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return stateClosedError()
	case s.bytes >= maxPendingCommandBytes:
		return &stream.Error{
			Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Message: "too many writes are waiting for the database",
		}
	case !s.running:
		s.running = true
		s.l.tasks.Go(s.runPending)
	}
	s.pending, s.bytes = append(s.pending, c), s.bytes+len(c.Data)+commandOverhead
	return nil
}

func (s *stateStore) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// runPending repeatedly commits all queued commands in one transaction, until the queue is empty.
func (s *stateStore) runPending() {
	for {
		s.mu.Lock()
		batch := s.pending
		s.pending, s.bytes, s.running = nil, 0, len(batch) > 0
		s.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), s.l.db.cfg.StatementTimeout)
		appends := slices.ContainsFunc(batch, func(c submission) bool { return c.Appends })
		outcomes, err := s.transact(ctx, appends, func(shardstate.View, time.Time) []submission { return batch })
		cancel()
		for i, c := range batch {
			if err != nil {
				c.done(nil, err)
			} else {
				c.done(outcomes[i].Result, outcomes[i].Err)
			}
		}
	}
}

func (s *stateStore) Transact(ctx context.Context, decide func(shardstate.View, time.Time) *shardstate.Command) error {
	if err := s.transactSlot.acquire(ctx); err != nil {
		return publishError(fmt.Errorf("%w (%w)", errBusy, err))
	}
	defer s.transactSlot.release()
	outcomes, err := s.transact(ctx, false, func(view shardstate.View, now time.Time) []submission {
		if c := decide(view, now); c != nil {
			return []submission{{Command: *c}}
		}
		return nil
	})
	if err != nil || len(outcomes) == 0 {
		return err
	}
	return outcomes[0].Err
}

// transact locks the state and commits the commands that decide returns. It retries a lock timeout until ctx ends. The
// appends parameter must be true if any command appends records.
func (s *stateStore) transact(ctx context.Context, appends bool, decide func(shardstate.View, time.Time) []submission) ([]shardstate.Outcome, error) {
	l := s.l
	for {
		if err := s.checkUsable(); err != nil {
			return nil, err
		}
		var t stateTx
		err := l.write(ctx, func(ctx context.Context, tx *transaction) (err error) {
			tx.queue(statement{sql: "SELECT felix.lock_state($1, $2, $3)", args: []any{l.cfg.Stream, s.scope(), appends}})
			if t.view, t.now, err = s.load(ctx, tx.query, s.RecentState().State); err != nil {
				return err
			}
			commands, before := decide(t.view, t.now), t.view.Revision()
			t.view.State = s.derive(t.view.State, func(b *shardstate.Batch) { t.run(b, commands) })
			return s.store(ctx, tx, before, &t)
		})
		if err == nil {
			s.cache(t.view)
			if t.view.Next != l.Shard().Mark() {
				l.wake()
			}
		}
		if sqlStateOf(err) != stateLock || ctx.Err() != nil {
			return t.outcomes, s.clientError(err)
		}
	}
}

// stateTx is the effect of one transaction's commands.
type stateTx struct {
	view     shardstate.View
	now      time.Time
	outcomes []shardstate.Outcome
	records  []*stream.Publish
	changes  []shardstate.Change
}

func (t *stateTx) run(b *shardstate.Batch, commands []submission) {
	for _, c := range commands {
		out := b.Run(c.Command, shardstate.Input{Next: t.view.Next, TimeMicros: t.now.UnixMicro()})
		if errors.Is(out.Err, shardstate.ErrLimit) {
			out.Err = &stream.Error{Code: wire.CodeLimitExceeded, Retry: wire.RetryFatal, Message: out.Err.Error()}
		}
		if out.Records.Count > 0 {
			t.records = append(t.records, &stream.Publish{Records: out.Records})
			t.view.Next += uint64(out.Records.Count)
		}
		t.outcomes = append(t.outcomes, out)
	}
	t.changes = b.Changes()
}

// store queues a transaction's records and state changes.
func (s *stateStore) store(ctx context.Context, tx *transaction, oldRevision uint64, t *stateTx) error {
	if slices.ContainsFunc(t.outcomes, func(o shardstate.Outcome) bool { return o.Control }) {
		return &stream.Error{Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Message: "a Postgres stream cannot store control records"}
	}
	if len(t.records) > 0 {
		// The results are ignored, because only idempotent batches can be rejected individually and these are not.
		if err := s.l.publishAll(ctx, tx, t.records, make([]stream.Result, len(t.records))); err != nil {
			return err
		}
	}
	n := len(t.changes)
	if n == 0 {
		return nil
	}
	tables, keys, values, versions := make([]int16, n), make([][]byte, n), make([][]byte, n), make([]int64, n)
	for i, change := range t.changes {
		tables[i], keys[i], values[i], versions[i] = int16(change.Table), []byte(change.Key), slices.Clone(change.Value), int64(change.Version)
	}
	tx.queue(statement{
		sql:  "SELECT felix.write_state($1, $2, $3, $4, $5, $6, $7, $8, $9)",
		args: []any{s.l.id.Load(), s.scope(), oldRevision, t.view.Revision(), int64(t.view.Sum()), tables, keys, values, versions},
	})
	return nil
}
