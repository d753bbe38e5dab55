package inventory

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
)

// Dir is the name of the inventory's subdirectory in a data directory. It has one file per log.
const Dir = "inventory"

const version = 1

var logPattern = regexp.MustCompile(`^streams(?:/\w[\w.~-]*){3}/[0-9a-f]{32}/(?:0|[1-9]\d{0,2})$`)

// IsLogPath reports whether a path relative to a data directory has the form of a shard's log.
func IsLogPath(rel string) bool { return logPattern.MatchString(filepath.ToSlash(rel)) }

// Entry is the recorded state of a log.
type Entry struct {
	Version    int    `json:"version"`
	Path       string `json:"path"`
	Replicated bool   `json:"replicated,omitempty"`
	// Closed is set if the log was closed with more than one segment. First is recorded only then, because retention
	// removes segments of an open log.
	Closed bool   `json:"closed,omitempty"`
	First  uint64 `json:"first_segment,omitempty"`
	Last   uint64 `json:"last_segment,omitempty"`
}

// LossError reports files that were removed from a log.
type LossError struct {
	Reason string
	// StartLost means that the oldest segments are missing.
	StartLost bool
	// EndLost means that the next offset is unknown, so an append could reuse offsets.
	EndLost bool
	// Replicated means that other brokers have a copy.
	Replicated bool
}

func (e *LossError) Error() string { return e.Reason }

// Log is the inventory's view of one log.
type Log struct {
	FS vfs.FS
	// Dir is DATA/streams/TENANT/NAMESPACE/STREAM/INCARNATION/SHARD.
	Dir        string
	Replicated bool
}

func (l Log) dataDir() string { return filepath.Join(l.Dir, "../../../../../..") }

func (l Log) entryPath() string {
	return filepath.Join(l.dataDir(), Dir, filepath.Base(filepath.Dir(l.Dir))+"-"+filepath.Base(l.Dir))
}

// readEntry returns the zero Entry for a file that is missing, torn or of another version.
func readEntry(fsys vfs.FS, file string) (Entry, error) {
	data, err := vfs.ReadFile(fsys, file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Entry{}, err
	}
	return parseEntry(data), nil
}

func parseEntry(data []byte) (e Entry) {
	if json.Unmarshal(data, &e) != nil || e.Version != version || !IsLogPath(e.Path) {
		return Entry{}
	}
	return e
}

// List returns the logs in a data directory's inventory. The error is fs.ErrNotExist if there is no inventory.
func List(fsys vfs.FS, dataDir string) ([]Log, error) {
	files, err := fsys.ReadDir(filepath.Join(dataDir, Dir))
	var logs []Log
	for _, f := range files {
		if !f.Type().IsRegular() {
			continue
		}
		e, err := readEntry(fsys, filepath.Join(dataDir, Dir, f.Name()))
		if err != nil {
			return nil, err
		}
		if l := (Log{FS: fsys, Dir: filepath.Join(dataDir, e.Path), Replicated: e.Replicated}); e.Path != "" && filepath.Base(l.entryPath()) == f.Name() {
			logs = append(logs, l)
		}
	}
	return logs, err
}

// Check returns a *LossError if the log has lost all its segments, its newest segments or, since it was closed, its
// oldest segments. Missing segments in the middle are detected when the log is opened.
func (l Log) Check() error {
	e, err := readEntry(l.FS, l.entryPath())
	if err != nil {
		return err
	}
	found, err := seglog.Survey(l.FS, l.Dir)
	loss := &LossError{StartLost: e.Closed && found.First > e.First, EndLost: true, Replicated: e.Replicated}
	switch {
	case err != nil:
		return err
	case found.Segments == 0 && e.Path != "":
		loss.Reason = "the log's directory or all of its segments are missing"
	case found.Continued || found.Last < e.Last:
		loss.Reason = fmt.Sprintf("the segments after %020d.log are missing", found.Last)
	case loss.StartLost:
		loss.Reason, loss.EndLost = fmt.Sprintf("the segments with offsets %d to %d are missing", e.First, found.First-1), false
	default:
		return nil
	}
	return loss
}

// Opened records that the log exists and is in use. It records nothing if the log has no segments.
func (l Log) Opened() error { return l.record(false) }

// Closed records the range of segments that the log must still have when it is next opened.
func (l Log) Closed() error { return l.record(true) }

func (l Log) record(closed bool) error {
	found, err := seglog.Survey(l.FS, l.Dir)
	if found.Segments == 0 { // nothing to record; a full disk can prevent creating the first segment
		return err
	}
	var e Entry
	if closed || !l.Replicated { // omit Last for an open replica, because a repair may delete its segments
		e.Last = found.Last
	}
	if closed && found.Segments > 1 {
		e.Closed, e.First = true, found.First
	}
	old, err := readEntry(l.FS, l.entryPath())
	if err == nil && (old.Path == "" || e.Last > old.Last) {
		// Sync the directory before recording a new segment. An interrupted segment roll may not have made it durable.
		err = l.FS.SyncDir(l.Dir)
	}
	if err != nil {
		return err
	}
	return l.write(e)
}

// Expect records a log that is known to have existed, whether or not it still does.
func (l Log) Expect() error { return l.write(Entry{}) }

func (l Log) write(e Entry) error {
	rel, err := filepath.Rel(l.dataDir(), l.Dir)
	if err != nil {
		return err
	}
	e.Version, e.Path, e.Replicated = version, filepath.ToSlash(rel), l.Replicated
	old, err := readEntry(l.FS, l.entryPath())
	if err != nil || old == e {
		return err
	}
	data, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if err := l.FS.MkdirAll(filepath.Dir(l.entryPath()), 0o750); err != nil {
		return err
	}
	if old.Closed || old.Last > e.Last { // sync, or a power failure could restore the old entry and falsely report a loss
		return vfs.WriteFileAtomic(l.FS, l.entryPath(), data, 0o640)
	}
	return vfs.WriteFileUnsynced(l.FS, l.entryPath(), data, 0o640)
}

// Forget removes the entry of a log that is about to be deleted or is no longer needed.
func (l Log) Forget() error {
	switch err := l.FS.Remove(l.entryPath()); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return l.FS.SyncDir(filepath.Dir(l.entryPath()))
}
