package catalog

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/internal/base/background"
)

// journalThreshold is the minimum number of streams and tombstones for which the file has a journal. A smaller catalog
// is cheap to rewrite, unless it has Kafka groups or revocations, which change often.
const journalThreshold = 64

var errFileReplaced = errors.New("the file was replaced while the catalog was open")

// applyAndCommit applies a command and commits the resulting state. The caller must hold c.mu.
func (c *Catalog) applyAndCommit(cmd Command) (Result, error) {
	old := c.current.Load()
	next, r := old.applyWithLimits(0, cmd, c.cfg.Now(), c.cfg.limits())
	if r.Err != nil || !r.Changed {
		return r, r.Err
	}
	return r, c.commit(old, next)
}

// commit makes the next state durable and then visible. If the write fails, readers continue to see the old
// state. The caller must hold c.mu.
func (c *Catalog) commit(old, next *State) error {
	if !c.cfg.InMemory {
		if err := c.persist(old, next); err != nil {
			return &WriteError{Path: c.cfg.Path, Err: err}
		}
	}
	c.current.Store(next)
	return nil
}

// persist appends a change to the journal. It rewrites the file instead if there is no journal, the file version rises
// or the journal is three quarters full. If the disk is too full to rewrite a filled journal, the last quarter accepts
// all changes except stream creations, so that streams can still be deleted.
func (c *Catalog) persist(old, next *State) error {
	j := &c.journal
	if j.end == 0 || next.finalized != old.finalized || raisesVersion(old, next) {
		return c.rewrite(old, next)
	}
	record, err := encodeRecord(j.seq+1, old, next)
	if err != nil {
		return err
	}
	if j.next+len(record) <= j.end-(j.end-j.start)/4 {
		if err := c.appendRecord(record); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errFileReplaced) {
			return err
		}
	}
	err = c.rewrite(old, next)
	c.cfg.Background.Report(background.CatalogCompaction, c.cfg.Path, err)
	if vfs.IsFull(err) && j.next+len(record) <= j.end && next.Streams() <= old.Streams() {
		return c.appendRecord(record)
	}
	return err
}

// raisesVersion reports whether a change adds the first cache or compressed stream, which needs file version 7. An
// appended record cannot raise the file's version, so an earlier release would report that record as corruption.
func raisesVersion(old, next *State) bool {
	for c := range next.Changes(old) {
		if c.New != nil && c.New.isCacheOrCompressed() {
			return !old.anyEntry((*Entry).isCacheOrCompressed)
		}
	}
	return false
}

// appendRecord durably appends a journal record. It reopens the file each time, so that Catalog needs no Close method.
func (c *Catalog) appendRecord(record []byte) error {
	j := &c.journal
	f, err := c.cfg.FS.OpenFile(c.cfg.Path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // a close error is irrelevant after Datasync
	if size, err := f.Size(); err != nil || size != int64(j.end+len(journalClose)) {
		return cmp.Or(err, errFileReplaced)
	}
	// Only the last record may be torn, so everything before it must be durable first. The
	// previous process may have been killed before it synced.
	if !j.synced {
		if err := errors.Join(j.eraseTorn(f), c.cfg.FS.SyncDir(filepath.Dir(c.cfg.Path))); err != nil {
			return err
		}
		j.synced = true
	}
	if err := writeSynced(f, record, j.next); err != nil {
		j.tornBytes, j.synced = len(record), false
		return errors.Join(err, j.eraseTorn(f)) // erase the record, so that the failed change cannot appear after a restart
	}
	j.next, j.seq = j.next+len(record), j.seq+1
	return nil
}

func (j *journal) eraseTorn(f vfs.File) error {
	err := writeSynced(f, padding(j.tornBytes), j.next)
	if err == nil {
		j.tornBytes = 0
	}
	return err
}

func writeSynced(f vfs.File, data []byte, offset int) error {
	if _, err := f.WriteAt(data, int64(offset)); err != nil {
		return err
	}
	return f.Datasync()
}

// rewrite atomically replaces the file with a snapshot of the new state. The old state is used to roll back a failure.
func (c *Catalog) rewrite(old, next *State) error {
	data, j, err := c.encodeFile(next)
	if err != nil {
		return err
	}
	if err := vfs.WriteFileSynced(c.cfg.FS, c.cfg.Path, data, 0o600); err != nil {
		return err // the file is unchanged
	}
	if err := c.cfg.FS.SyncDir(filepath.Dir(c.cfg.Path)); err != nil {
		// The rename may or may not be durable. The caller receives an error, so the change must not appear after a
		// crash. Restore the old state, and clear c.journal so that the next change rewrites the file.
		c.journal = journal{}
		return errors.Join(err, c.rollBackFile(old))
	}
	j.synced = true
	c.journal = j
	return nil
}

func (c *Catalog) encodeFile(s *State) ([]byte, journal, error) {
	enabled := c.finalized >= capability.CatalogJournal.Version()
	switch large := s.Streams()+s.tombstones.len() >= journalThreshold || s.kafkaGroups.bytes > 0 || s.revocations.byTenant.len > 0; {
	case large && (enabled || c.finalized == 0):
		return encodeJournaled(s)
	case enabled:
		// A small catalog gets a one-byte journal, too small for any record. It only raises the file's version, so that
		// releases without journal support refuse to start.
		return encodeWithJournal(s, func(int) int { return 1 })
	}
	data, err := encode(s)
	return data, journal{}, err
}

func (c *Catalog) rollBackFile(old *State) error {
	data, _, err := c.encodeFile(old)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(c.cfg.FS, c.cfg.Path, data, 0o600)
}
