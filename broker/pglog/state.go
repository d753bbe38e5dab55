package pglog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/shardstate"
)

// stateSchemaVersion is the first schema version that stores shard state.
const stateSchemaVersion = 4

// stateStore implements shardstate.SharedStore. It caches the state and reads only the entries that are newer than the
// cached revision.
type stateStore struct {
	l            *Log
	cached       atomic.Pointer[shardstate.View]
	transactSlot connShare // semaphore that limits Transact to one connection

	deriveMu sync.Mutex // serializes derive, which builds a new state from an old one

	mu      sync.Mutex
	pending []submission
	bytes   int
	running bool
	closed  bool
}

var _ shardstate.SharedStore = (*stateStore)(nil)

// scope returns the key of the stream's state in the database. It is the same on every broker, and changes when the
// stream is recreated.
func (s *stateStore) scope() string { return fmt.Sprintf("%s@%d", s.l.cfg.Shard.Name, s.l.cfg.First) }

// cache makes view the cached state, and charges it to the broker's memory budget.
func (s *stateStore) cache(view shardstate.View) {
	s.cached.Store(&view)
	s.l.Shard().StateMemory().Set(view.State)
}

func (s *stateStore) RecentState() shardstate.View {
	if v := s.cached.Load(); v != nil {
		return *v
	}
	return shardstate.View{}
}

func (s *stateStore) ReadState(ctx context.Context) (view shardstate.View, err error) {
	if err := s.checkUsable(); err != nil {
		return view, err
	}
	p, err := s.l.db.borrowPool()
	if err != nil {
		return view, publishError(err)
	}
	defer p.release()
	ctx, cancel := context.WithTimeout(ctx, s.l.db.cfg.StatementTimeout)
	defer cancel()
	if err := p.history.acquire(ctx); err != nil {
		return view, s.clientError(uncommitted(err))
	}
	defer p.history.release()
	view, _, err = s.load(ctx, p.query, s.RecentState().State)
	return view, s.clientError(uncommitted(err))
}

func (s *stateStore) checkUsable() error {
	if s.l.isClosing() {
		return stateClosedError()
	}
	if err := s.l.writeError(); err != nil {
		return publishError(err)
	}
	if s.l.db.pool.Load().version.Load() < stateSchemaVersion {
		return stateDisabledError("consumer groups and commits require a newer database schema: run 'felix postgres migrate'", nil)
	}
	return nil
}

func stateClosedError() error {
	return &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonNotReady, Message: "the shard is closing", Err: ErrClosed,
	}
}

func stateDisabledError(message string, cause error) error {
	return &stream.Error{Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: stream.ReasonShardState, Message: message, Err: cause}
}

// clientError converts err to a client's error, and requests a health check if the database may be unhealthy.
func (s *stateStore) clientError(err error) error {
	switch {
	case err == nil, errors.As(err, new(*stream.Error)):
		return err
	case sqlStateOf(err) == stateForbidden && !nothingSent(err):
		return stateDisabledError("consumer groups and commits require the database role felix_owner", err)
	case errors.Is(err, context.Canceled):
		return err
	case !isRequestError(err):
		s.l.db.reportFailure()
	}
	return publishError(err)
}

// load applies the database's newer entries to base, and returns the resulting view and the database's time.
func (s *stateStore) load(ctx context.Context, query queryFunc, base *shardstate.State) (view shardstate.View, now time.Time, err error) {
	var revision, checksum, version int64
	var table uint8
	var key, value []byte
	var changes []shardstate.Change
	found := false
	scan := scanEach([]any{&view.Next, &now, &revision, &checksum, &table, &key, &value, &version}, func() error {
		found = true
		if key != nil && shardstate.Table(table) < shardstate.Tables {
			changes = append(changes, shardstate.Change{
				Table: shardstate.Table(table), Key: string(key), Entry: shardstate.Entry{Value: value, Version: uint64(version)}, Deleted: value == nil,
			})
		}
		return nil
	})
	err = query(ctx, statement{"SELECT * FROM felix.read_state($1, $2, $3)", []any{s.l.id.Load(), s.scope(), base.Revision()}, scan})
	if err == nil && !found {
		err = ErrNoStream
	}
	if err != nil {
		return view, now, err
	}
	view.Epoch, view.State = uint64(revision), s.derive(base, func(b *shardstate.Batch) {
		for _, change := range changes {
			b.Load(change)
		}
		b.SetRevision(uint64(revision))
	})
	switch {
	case view.Sum() == uint64(checksum):
		s.cache(view)
		return view, now, nil
	case base != nil: // checksum mismatch: tombstones expired or the database was rolled back, so reload everything
		return s.load(ctx, query, nil)
	}
	return view, now, &stream.Error{Code: wire.CodeStorage, Retry: wire.RetryFatal, Message: "felix.state_entries does not match its checksum"}
}

func (s *stateStore) derive(base *shardstate.State, change func(*shardstate.Batch)) *shardstate.State {
	s.deriveMu.Lock()
	defer s.deriveMu.Unlock()
	b := base.Begin()
	change(b)
	return b.Finish()
}

// refreshStates periodically reloads the cached shard state of all streams until ctx ends. It does not log database
// errors, because each stream's tailer goroutine does.
func (d *database) refreshStates(ctx context.Context) {
	for wait := d.cfg.PollInterval; sleep.For(ctx, jittered(wait, d.cfg.Jitter)) == nil; {
		wait = d.cfg.PollInterval
		d.mu.Lock()
		logs := slices.Collect(maps.Keys(d.logs))
		d.mu.Unlock()
		for _, l := range logs {
			if l.Shard() == nil {
				continue
			}
			if _, err := l.state.ReadState(ctx); isWriteDenied(err) {
				wait = retainIdleFactor * maxRetentionInterval
				break
			}
		}
	}
}

// DeleteState removes the consumer groups and commit values of a deleted stream. It returns no error, because rows that
// remain after a failure are never used.
func (l *Log) DeleteState(ctx context.Context) {
	p, err := l.db.borrowPool()
	if err == nil {
		defer p.release()
		if p.version.Load() >= stateSchemaVersion {
			err = p.writeOne(ctx, p.writes, statement{sql: "SELECT felix.delete_state($1, $2)", args: []any{l.id.Load(), l.state.scope()}})
		}
	}
	if err != nil && !isWriteDenied(err) {
		l.log.Warn("failed to delete the stream's state from the database", slog.Any("error", err))
	}
}
