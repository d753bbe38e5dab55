package cache

import (
	"context"
	"encoding/binary"
	"iter"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	tickInterval = time.Second
	// pinBytes limits how far a log may exceed its size limit for slow watches. A scan's snapshot is also dropped once
	// this many bytes were appended after it. The value is more than twice a watch's lag limit, because a lagging watch
	// must read up to the lag limit before it receives the lag notification.
	pinBytes = 256 << 20
	// pinTicks is the minimum number of ticks for which a watch's position is protected from compaction, so that the
	// watch can resume.
	pinTicks = 10
	// A shard retains up to maxSnapshots for multi-page scans, each for snapshotTicks after its last use. A scan that
	// needs a further snapshot is rejected as overloaded.
	maxSnapshots  = 256
	snapshotTicks = 60

	unpinned = math.MaxUint64
)

// Manager expires keys and counters, holds the snapshots of scans, and delays compaction for watches. The zero
// value is ready to use.
type Manager struct {
	mu     sync.Mutex // guards the fields below and each shardReaders
	shards map[*stream.Shard]*shardReaders
	ticks  uint64
}

// shardReaders is the in-memory state of a shard's watches and scans.
type shardReaders struct {
	lastUsedTick uint64               // value of Manager.ticks at the last access
	pins         [2]uint64            // lowest offset that readers needed in the current [0] and previous [1] period of pinTicks
	snapshots    map[uint64]*snapshot // snapshots of scans in progress, by log offset
	expiring     atomic.Bool          // whether expireAll is running for the shard
}

type snapshot struct {
	state         *shardstate.State
	unpin         func()
	activeScans   int
	lastUsedTick  uint64 // value of Manager.ticks when a scan last read the snapshot
	appendedBytes uint64 // Shard.AppendedBytes when the snapshot was taken
}

// Now returns a shard's time in Unix milliseconds.
func Now(shard *stream.Shard) uint64 { return uint64(max(shard.Now().UnixMilli(), 1)) }

// readers returns a shard's reader state, creating it if necessary. The caller holds mu.
func (m *Manager) readers(shard *stream.Shard) *shardReaders {
	r := m.shards[shard]
	if r == nil {
		if m.shards == nil {
			m.shards = make(map[*stream.Shard]*shardReaders)
		}
		r = &shardReaders{pins: [2]uint64{unpinned, unpinned}, snapshots: make(map[uint64]*snapshot)}
		m.shards[shard] = r
	}
	r.lastUsedTick = m.ticks
	return r
}

// Pin protects a shard's changes from compaction, starting at the given offset, for at least pinTicks. By then the
// Manager tracks the subscription that reads them.
func (m *Manager) Pin(shard *stream.Shard, offset uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers(shard).pin(shard, offset)
}

func (r *shardReaders) pin(shard *stream.Shard, offset uint64) {
	if r.pins[0] == unpinned && offset != unpinned {
		shard.NoteChange() // Run must visit the shard until the pin has ended
	}
	r.pins[0] = min(r.pins[0], offset)
	shard.PinLog(min(r.pins[0], r.pins[1]), pinBytes)
}

func (r *shardReaders) dropSnapshot(offset uint64) {
	if s := r.snapshots[offset]; s != nil {
		s.unpin()
		delete(r.snapshots, offset)
	}
}

// Shards calls visit for at least those cache shards that have changed or are due. visit returns the time of the shard's
// clock at which the shard is due again, or the zero time if only a change requires another visit.
type Shards func(visit func(*stream.Shard) time.Time)

// EveryShard returns a Shards that visits all of the shards each time.
func EveryShard(shards iter.Seq[*stream.Shard]) Shards {
	return func(visit func(*stream.Shard) time.Time) {
		for shard := range shards {
			visit(shard)
		}
	}
}

// nextTick is a time that has always passed.
var nextTick = time.UnixMilli(0)

// Run maintains the broker's cache shards until ctx ends.
func (m *Manager) Run(ctx context.Context, shards Shards) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	var expirations sync.WaitGroup
	defer expirations.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		shards(func(shard *stream.Shard) time.Time {
			r, hasReaders := m.maintain(shard)
			if dueExpiry(shard) != 0 && !r.expiring.Swap(true) {
				expirations.Go(func() {
					defer r.expiring.Store(false)
					expireAll(ctx, shard)
				})
			}
			if hasReaders {
				return nextTick
			}
			return nextExpiry(shard.Tables())
		})
		m.mu.Lock()
		for shard, r := range m.shards {
			if r.lastUsedTick+1 < m.ticks {
				for offset := range r.snapshots {
					r.dropSnapshot(offset)
				}
				delete(m.shards, shard)
			}
		}
		m.ticks++
		m.mu.Unlock()
	}
}

// maintain drops a shard's old snapshots and lets compaction advance to the slowest remaining watch or scan. It reports
// whether the shard still has a pin.
func (m *Manager) maintain(shard *stream.Shard) (_ *shardReaders, hasReaders bool) {
	lowest := shard.SlowestSubscription()
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.readers(shard)
	for offset, s := range r.snapshots {
		if m.ticks-s.lastUsedTick > snapshotTicks || shard.AppendedBytes()-s.appendedBytes > pinBytes || shard.StateMemory().PinsExcess() {
			r.dropSnapshot(offset)
		} else {
			lowest = min(lowest, offset)
		}
	}
	if m.ticks%pinTicks == 0 {
		r.pins = [2]uint64{unpinned, r.pins[0]}
	}
	r.pin(shard, lowest)
	return r, r.pins != [2]uint64{unpinned, unpinned}
}

// nextExpiry returns the first deadline of a key or counter, or the zero time if there is none.
func nextExpiry(s *shardstate.State) (next time.Time) {
	for _, index := range []shardstate.Table{shardstate.TableCacheExpiry, shardstate.TableCounterExpiry} {
		if key, _ := firstExpired(s, index, 0); len(key) >= 8 {
			at := time.UnixMilli(int64(min(binary.BigEndian.Uint64([]byte(key[:8])), math.MaxInt64)))
			if next.IsZero() || at.Before(next) {
				next = at
			}
		}
	}
	return next
}

// dueExpiry returns the operation that deletes a shard's expired keys or counters, or 0 if it has none to delete.
func dueExpiry(shard *stream.Shard) Op {
	view, err := shard.LocalState()
	now := Now(shard)
	key, keyDue := firstExpired(view.State, shardstate.TableCacheExpiry, now)
	counter, counterDue := firstExpired(view.State, shardstate.TableCounterExpiry, now)
	switch {
	case err != nil || !keyDue && !counterDue || !shard.MayExpireKeys():
		return 0
	case counterDue && (!keyDue || counter < key):
		return opExpireCounters
	}
	return opExpire
}

// expireAll deletes a shard's expired keys and counters. It stops at an error, and the next tick retries.
func expireAll(ctx context.Context, shard *stream.Shard) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for op := dueExpiry(shard); op != 0 && ctx.Err() == nil; op = dueExpiry(shard) {
		if _, err := (Write{Op: op}).Execute(ctx, shard, 0); err != nil {
			return
		}
	}
}

// Scan returns one page of the entries that match f. A nil cursor starts a scan on a new linearizable snapshot. A later
// page fails with a *stream.CursorError if the snapshot was dropped and the shard has changed.
func (m *Manager) Scan(ctx context.Context, shard *stream.Shard, f wire.CacheFilter, cursor *wire.CacheCursor) (*wire.CachePage, error) {
	view, err := shard.ReadState(ctx)
	if err != nil {
		return nil, err
	}
	if cursor != nil {
		return m.continueScan(shard, view, f, *cursor)
	}
	at := wire.CacheCursor{Offset: view.Next, AtMillis: Now(shard)}
	page := readPage(view.State, f, at)
	for range matchingEntries(view.State, f, at) {
		page.Total++
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.readers(shard)
	r.pin(shard, at.Offset)
	if page.Next == nil {
		return page, nil
	}
	s := r.snapshots[at.Offset]
	if s == nil {
		if len(r.snapshots) >= maxSnapshots {
			return nil, &stream.Error{
				Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: tickInterval, Reason: "cache_snapshots",
				Message: "too many snapshots of the shard are being read",
			}
		}
		s = &snapshot{state: view.State, unpin: shard.PinState(view.State), appendedBytes: shard.AppendedBytes()}
		r.snapshots[at.Offset] = s
	}
	s.activeScans, s.lastUsedTick = s.activeScans+1, m.ticks
	return page, nil
}

func (m *Manager) continueScan(shard *stream.Shard, view shardstate.View, f wire.CacheFilter, at wire.CacheCursor) (*wire.CachePage, error) {
	m.mu.Lock()
	r := m.readers(shard)
	s := r.snapshots[at.Offset]
	m.mu.Unlock()
	switch {
	case s == nil && at.Offset == view.Next: // the shard has not changed, so its current state equals the snapshot
		return readPage(view.State, f, at), nil
	case s == nil:
		return nil, &stream.CursorError{Reason: stream.TooOld, Requested: at.Offset, Available: view.Next}
	}
	page := readPage(s.state, f, at)
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.lastUsedTick = m.ticks; page.Next == nil {
		if s.activeScans--; s.activeScans == 0 {
			r.dropSnapshot(at.Offset)
		}
	}
	return page, nil
}
