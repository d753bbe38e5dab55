package local

import (
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/base/background"
	"felix.dev/felix/internal/base/iolock"
	"felix.dev/felix/internal/format/statelog"
)

// checkpointConcurrency limits how many logs Relieve flushes at once. It is low because flushes slow down publishes.
const checkpointConcurrency = 2

// Journals manages the durable shards' parts of the write-ahead log. An acknowledged record
// stays in its journal until the shard's own log is flushed.
type Journals struct {
	wal        *wal.Log
	volume     vfs.FS
	dataDir    string
	log        *slog.Logger
	background *background.Tracker

	attachMu iolock.Mutex // serializes moving, dropping and attaching journals

	mu       sync.Mutex
	attached map[string]*attachedJournal // journals of open logs, by journal key
}

// attachedJournal pairs a journal in the write-ahead log with the open segment log that writes to it.
type attachedJournal struct {
	*wal.Journal

	journals *Journals
	key      string
	log      *seglog.Log // the segment log; nil until setLog; guarded by Journals.mu
}

// NewJournals returns a manager for the shard journals in w.
func NewJournals(w *wal.Log, volume vfs.FS, dataDir string, log *slog.Logger, tracker *background.Tracker) *Journals {
	return &Journals{wal: w, volume: volume, dataDir: dataDir, log: log, background: tracker, attached: make(map[string]*attachedJournal)}
}

const journalPrefix = "shard/"

func journalKey(e *catalog.Entry, shard int) string {
	return journalPrefix + e.Incarnation + "/" + strconv.Itoa(shard)
}

func stateJournalKey(e *catalog.Entry, shard int) string {
	return journalKey(e, shard) + "/" + statelog.DirName
}

// attachShard opens a shard's journal in the write-ahead log and registers it for checkpoints. The caller must call
// detach on the result.
func (j *Journals) attachShard(e *catalog.Entry, shard int) (*attachedJournal, error) {
	return j.attach(journalKey(e, shard))
}

func (j *Journals) attach(key string) (*attachedJournal, error) {
	u := &attachedJournal{journals: j, key: key}
	j.attachMu.Lock()
	defer j.attachMu.Unlock()
	var err error
	if u.Journal, err = j.wal.Journal(u.key); err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.attached[u.key] = u
	return u, nil
}

// setLog records the segment log that Relieve flushes to release this journal's records.
func (u *attachedJournal) setLog(l *seglog.Log) {
	u.journals.mu.Lock()
	defer u.journals.mu.Unlock()
	u.log = l
}

// detach unregisters the journal, so that Relieve no longer flushes its segment log.
func (u *attachedJournal) detach() {
	u.journals.mu.Lock()
	defer u.journals.mu.Unlock()
	if u.journals.attached[u.key] == u {
		delete(u.journals.attached, u.key)
	}
}

// attachedLog returns the open segment log for a journal key, or nil. busy is true if the log is still being opened.
func (j *Journals) attachedLog(key string) (l *seglog.Log, busy bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	u := j.attached[key]
	if u == nil {
		return nil, false
	}
	return u.log, u.log == nil
}

// Forget releases the journals of a closed shard that is being deleted. It needs no disk space and is not durable.
func (j *Journals) Forget(e *catalog.Entry, shard int) error {
	for _, key := range []string{journalKey(e, shard), stateJournalKey(e, shard)} {
		own, err := j.wal.Journal(key)
		if err != nil {
			return err
		}
		own.Forget()
	}
	return nil
}

// discard durably empties the journal of a closed shard whose records are about to be replaced.
func (j *Journals) discard(e *catalog.Entry, shard int) error {
	own, err := j.wal.Journal(journalKey(e, shard))
	if err != nil {
		return err
	}
	return own.Discard()
}

// Relieve flushes the segment logs of the journals with the given keys, so that the write-ahead log can remove its
// oldest file. It ignores keys that do not belong to a shard, and logs failures.
func (j *Journals) Relieve(keys []string) {
	var g errgroup.Group
	g.SetLimit(checkpointConcurrency)
	for _, key := range keys {
		if !strings.HasPrefix(key, journalPrefix) {
			continue
		}
		g.Go(func() error {
			err := j.relieveOne(key)
			if errors.Is(err, seglog.ErrClosed) || errors.Is(err, wal.ErrClosed) {
				err = nil
			}
			j.background.Report(background.WALTruncation, key, err)
			if err != nil {
				j.log.Warn("failed to release a shard's records from the write-ahead log", slog.String("journal", key), slog.Any("error", err))
			}
			return nil
		})
	}
	_ = g.Wait() // the goroutines log their errors and return nil
}

func (j *Journals) relieveOne(key string) error {
	l, _ := j.attachedLog(key)
	if l != nil {
		err := l.Checkpoint()
		if err == nil || errors.Is(err, seglog.ErrClosed) || errors.Is(err, seglog.ErrDiskFull) || errors.Is(err, seglog.ErrReadOnly) ||
			errors.Is(err, seglog.ErrNoDescriptors) {
			return err
		}
	}
	// The segment log is corrupt or closed and cannot be flushed. Keep its records in the write-ahead log, unless the
	// stream was deleted.
	j.attachMu.Lock()
	defer j.attachMu.Unlock()
	if now, busy := j.attachedLog(key); busy || now != l {
		return nil // the shard was reopened meanwhile, and its new log recovers the records
	}
	own, err := j.wal.Journal(key)
	if err != nil {
		return err
	}
	if l == nil {
		gone, err := j.streamDeleted(key)
		if err != nil {
			return err
		}
		if gone {
			own.Forget()
			return nil
		}
	}
	return own.Carry()
}

// streamDeleted reports whether the directory of a journal's stream has been removed.
func (j *Journals) streamDeleted(key string) (bool, error) {
	incarnation, _, _ := strings.Cut(strings.TrimPrefix(key, journalPrefix), "/")
	dirs, err := datadir.FindStream(j.volume, j.dataDir, incarnation)
	return err == nil && len(dirs) == 0, err
}
