package raft

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/statelog"
)

// logState is a replica's open segment log with its health tracker.
type logState struct {
	segments *seglog.Log
	health   *backend.Health
	openedAt uint64 // next offset when the log was opened
	dir      string
	shard    atomic.Pointer[backend.Shard] // cached so that Status does not allocate

	reclaimFailed bool // the last trim on a full disk failed; accessed only by Reclaim
}

func (b *Backend) logState(key replica.ShardKey) *logState {
	v, _ := b.logs.Load(key)
	state, _ := v.(*logState)
	return state
}

// replicaOf returns the local replica of a shard, or nil.
func (b *Backend) replicaOf(g *group, id uint32, key replica.ShardKey) *backend.Shard {
	s, ok := g.Shard(key)
	if !ok {
		return nil
	}
	state := b.logState(key)
	if state == nil {
		return &backend.Shard{Shard: s}
	}
	k := state.shard.Load()
	if k == nil || k.Shard != s {
		k = &backend.Shard{Shard: s, Segments: state.segments, Health: state.health, OpenedAt: state.openedAt, Archive: archive{g, key, state.health}}
		k.CheckCapacity = func() error { return b.checkCapacity(id) }
		state.shard.Store(k)
	}
	return k
}

// HasLogs reports whether a local replica has a shard of the incarnation open.
func (b *Backend) HasLogs(incarnation string) bool {
	for shard := range uint32(catalog.MaxShards) {
		if b.logState(replica.ShardKey{Incarnation: incarnation, Shard: shard}) != nil {
			return true
		}
	}
	return false
}

// openLog opens a replica's log. Its records are already committed, so the group decides when to sync and trim.
func (b *Backend) openLog(o replica.Opening) (replica.Log, error) {
	e, err := entryOf(o)
	if err != nil {
		return nil, err
	}
	cfg, err := b.cfg.CopyConfig(e, int(o.Key.Shard))
	if err != nil {
		return nil, err
	}
	health := b.cfg.NewHealth(e, int(o.Key.Shard))
	listed := inventory.Log{FS: b.cfg.FS, Dir: cfg.Dir, Replicated: true}
	if err := health.CheckInventory(listed); err != nil {
		return nil, err
	}
	cfg.DirDurable = b.createLogDir(cfg.Dir)
	l, err := health.OpenLog(cfg)
	if err != nil {
		return nil, err
	}
	l.SetRetention(backend.ShardRetention(&e.Spec))
	b.logs.Store(o.Key, &logState{segments: l, health: health, openedAt: l.Next(), dir: cfg.Dir})
	health.InventoryUpdated(listed.Opened())
	closed := sync.OnceFunc(func() { health.InventoryUpdated(b.cfg.RecordClosed(listed)) })
	return replicaLog{Log: health.Monitor(l, closed), segments: l, health: health}, nil
}

// createLogDir reports whether it has durably created a missing directory. Otherwise the log creates and syncs the
// directory if necessary, and reports any error. The log would sync each ancestor in turn, and the group applies no other
// entry meanwhile. The data directory is durable, because quorum.NewNode has synced it and its ancestors.
func (b *Backend) createLogDir(dir string) bool {
	if _, err := b.cfg.FS.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	err := datadir.CreateDir(b.cfg.FS, b.cfg.DataDir, dir)
	if err != nil {
		b.cfg.Log.Warn("failed to create a log's directory; retrying", "dir", dir, "err", err)
	}
	return err == nil
}

func (b *Backend) stateDir(o replica.Opening) (statelog.Dir, error) {
	e, err := entryOf(o)
	if err != nil {
		return statelog.Dir{}, err
	}
	return statelog.Dir{FS: b.cfg.FS, Shard: datadir.ShardDir(b.cfg.DataDir, e, int(o.Key.Shard))}, nil
}

// removeLog removes a replica's log. If the log was never opened, it scans the data directory for it.
func (b *Backend) removeLog(key replica.ShardKey) error {
	if state := b.logState(key); state != nil {
		b.logs.Delete(key)
		return b.removeShardDir(state.dir)
	}
	dirs, err := datadir.FindStream(b.cfg.Volume, b.cfg.DataDir, key.Incarnation)
	for _, dir := range dirs {
		err = errors.Join(err, b.removeShardDir(filepath.Join(dir, strconv.Itoa(int(key.Shard)))))
	}
	return err
}

func (b *Backend) removeShardDir(dir string) error {
	if err := datadir.RemoveLog(b.cfg.FS, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = b.cfg.FS.Remove(filepath.Dir(dir)) // removes the stream's directory; fails harmlessly while other shards remain
	return nil
}

type replicaLog struct {
	stream.Log

	segments *seglog.Log
	health   *backend.Health
}

func (l replicaLog) SetRetention(r seglog.Retention) { l.segments.SetRetention(r) }

func (l replicaLog) WriteBehind() { l.segments.WriteBehind() }

func (l replicaLog) Sync() error { return l.segments.Sync() }

func (l replicaLog) TrimTo(offset uint64) (removed int, err error) { return l.segments.TrimTo(offset) }

// Reset discards the log's records, and so also clears any recorded corruption.
func (l replicaLog) Reset(base uint64) error {
	if err := l.segments.Reset(base); err != nil {
		return err
	}
	l.health.Repaired()
	return nil
}

func (l replicaLog) TrimPoint(maxBytes int64, maxAge time.Duration, all bool) (uint64, error) {
	return l.segments.TrimPoint(maxBytes, maxAge, all)
}

func (l replicaLog) TrimPointTime(point uint64) (time.Time, bool) {
	return l.segments.TrimPointTime(point)
}

func (l replicaLog) Records(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error) {
	return l.segments.Records(from, maxBytes, buf)
}

func (l replicaLog) RawRecords(from uint64, maxBytes int, buf []byte) ([]seglog.Record, []byte, error) {
	return l.segments.RawRecords(from, maxBytes, buf)
}

func (l replicaLog) Overflowing() bool { return l.segments.Overflowing() }

func (l replicaLog) CompactionMarks() seglog.CompactionMarks { return l.segments.CompactionMarks() }

func (l replicaLog) AcceptCopy(source seglog.CompactionMarks, pageEnd uint64) (restart bool, err error) {
	return l.segments.AcceptCopy(source, pageEnd)
}

func (l replicaLog) Err() error { return l.segments.Err() }

func (l replicaLog) InheritNewestTime(micros int64) error {
	return l.segments.InheritNewestTime(micros)
}
