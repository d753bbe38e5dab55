package offline

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
	"felix.dev/felix/internal/rules/shardplan"
)

// ErrIncompleteCopy reports a log that lacks the successors of records that compaction removed.
var ErrIncompleteCopy = errors.New("the copy of a compacted log was interrupted, so keys may be missing or outdated")

// DataDir is a broker's data directory, or a quarantined part of one.
type DataDir struct {
	// Shards are the logs that exist or should exist, ordered by stream and shard.
	Shards []Shard
	// Faults lists the missing or corrupt files that do not belong to a single shard, such as the catalog.
	Faults []Fault

	root    string
	catalog *catalog.State // of a standalone broker; nil otherwise
	wal     *wal.Log       // write-ahead log, opened read-only; nil if it is missing or unreadable
}

// Fault is a file or directory that prevents a broker or one of its Raft groups from starting.
type Fault struct {
	Path string
	Err  error
}

// Shard is the log of one shard.
type Shard struct {
	Name        catalog.Name
	Incarnation string
	Index       uint32
	Dir         string
	// Replicated is set if the inventory lists the log as a replica of a Quorum shard.
	Replicated bool
	// Stray is set if the broker is standalone and its catalog does not list the log.
	Stray bool
	// Loss describes the log's missing segments. It is nil if no segment is missing.
	Loss *inventory.LossError
}

// IsDataDir reports whether dir has the layout of a data directory.
func IsDataDir(dir string) bool {
	return exists(dir, "catalog.json") || exists(dir, "cluster.json") || exists(dir, "streams") && exists(dir, "wal")
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// Open lists the contents of a data directory.
func Open(root string) (*DataDir, error) {
	if _, err := os.ReadDir(root); err != nil {
		return nil, err
	}
	d := &DataDir{root: root}
	paths, err := fs.Glob(os.DirFS(root), "streams/*/*/*/*/*")
	if err != nil {
		return nil, err
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return !inventory.IsLogPath(path) })
	state := d.readCatalog(len(paths) > 0)
	d.catalog = state
	expected, err := d.expectedLogs(state)
	if err != nil {
		return nil, err
	}
	paths = slices.AppendSeq(d.withoutAliases(paths, expected), maps.Keys(expected))
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if err := d.addShard(path, state, expected); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(d.Shards, func(a, b Shard) int {
		return cmp.Or(cmp.Compare(filepath.Dir(a.Dir), filepath.Dir(b.Dir)), cmp.Compare(a.Index, b.Index))
	})
	if exists(root, "wal") {
		d.openWAL()
	}
	return d, nil
}

// withoutAliases removes the paths under which a case-insensitive file system lists the expected logs.
func (d *DataDir) withoutAliases(paths []string, expected map[string]inventory.Log) []string {
	dirs := make(map[string]string, len(expected))
	for path, l := range expected {
		dirs[strings.ToLower(path)] = l.Dir
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		dir, ok := dirs[strings.ToLower(path)]
		return ok && isSameFile(dir, filepath.Join(d.root, path))
	})
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func (d *DataDir) openWAL() {
	w, recovery, err := wal.Open(wal.Config{FS: readOnlyFS{vfs.OS}, Dir: filepath.Join(d.root, "wal")})
	d.wal = w
	d.addFault("wal", err)
	for _, store := range recovery.Entries {
		if dir := strings.Replace(store, "raft/", "raft/g", 1); !exists(d.root, dir, "stable.bolt") && !exists(d.root, dir+".removed") {
			d.addFault(dir+"/stable.bolt", errors.New("missing, but the write-ahead log has entries of this Raft group"))
		}
	}
}

// WAL returns the read-only write-ahead log, or nil if it is missing or unreadable.
func (d *DataDir) WAL() *wal.Log { return d.wal }

// Close releases the write-ahead log.
func (d *DataDir) Close() {
	if d.wal != nil {
		_ = d.wal.Close() // nothing was written, so a close error loses nothing
	}
}

func (d *DataDir) addFault(name string, err error) {
	if err != nil {
		d.Faults = append(d.Faults, Fault{Path: filepath.Join(d.root, name), Err: err})
	}
}

// readCatalog returns the catalog of a standalone broker. It returns nil for a cluster member, whose catalog is in the
// Raft log, and for quarantined data. It records missing or corrupt metadata files as faults.
func (d *DataDir) readCatalog(hasLogs bool) *catalog.State {
	if exists(d.root, "diverged.json") {
		return nil
	}
	if exists(d.root, "cluster.json") || exists(d.root, "raft", "g0") {
		for _, name := range []string{"cluster.json", "instance", "raft/g0", "wal"} {
			if hasLogs && !exists(d.root, name) {
				d.addFault(name, errors.New("missing from the data directory of a cluster member"))
			}
		}
		d.checkInstance()
		return nil
	}
	c, err := catalog.Open(catalog.Config{FS: readOnlyFS{vfs.OS}, Path: filepath.Join(d.root, "catalog.json"), MustExist: hasLogs})
	if err != nil {
		d.addFault("catalog.json", err)
		return nil
	}
	return c.State()
}

// DivergedGroup returns the Raft group of a quarantined replica, or false if the directory is not one.
func (d *DataDir) DivergedGroup() (uint32, bool) {
	var record struct {
		Group uint32 `json:"group"`
	}
	data, err := vfs.ReadFile(vfs.OS, filepath.Join(d.root, "diverged.json"))
	ok := err == nil && json.Unmarshal(data, &record) == nil
	return record.Group, ok
}

// Entry returns the catalog entry of a shard's stream, or nil if the directory has no readable catalog that lists the shard.
func (d *DataDir) Entry(s *Shard) *catalog.Entry {
	state := d.catalog
	if state == nil && d.wal != nil && exists(d.root, "raft", "g0") {
		state, _ = broker.ReadMemberCatalog(d.root, d.wal) // nil after an error
	}
	return s.entryIn(state)
}

func (s *Shard) entryIn(state *catalog.State) *catalog.Entry {
	if state != nil {
		if e := state.Lookup(s.Name); e != nil && e.Incarnation == s.Incarnation && s.Index < e.Spec.Shards {
			return e
		}
	}
	return nil
}

// checkInstance records a fault if the instance file does not match the instance ID in cluster.json.
func (d *DataDir) checkInstance() {
	var member struct {
		Instance string `json:"instance"`
	}
	data, err := vfs.ReadFile(vfs.OS, filepath.Join(d.root, "cluster.json"))
	if err != nil || json.Unmarshal(data, &member) != nil || member.Instance == "" {
		return
	}
	if id, err := vfs.ReadFile(vfs.OS, filepath.Join(d.root, "instance")); err == nil && strings.TrimSpace(string(id)) != member.Instance {
		d.addFault("instance", fmt.Errorf("the file was removed or replaced: the data belongs to instance %q", member.Instance))
	}
}

// expectedLogs returns the logs that should exist, by relative path. As a broker does, it reads them from the
// inventory, or from the catalog if there is no inventory.
func (d *DataDir) expectedLogs(state *catalog.State) (map[string]inventory.Log, error) {
	logs, err := inventory.List(vfs.OS, d.root)
	if errors.Is(err, fs.ErrNotExist) {
		logs, err = inventory.FromCatalog(vfs.OS, d.root, state), nil
	}
	paths := make(map[string]inventory.Log, len(logs))
	for _, l := range logs {
		rel, err := filepath.Rel(d.root, l.Dir)
		if err != nil {
			return nil, err
		}
		paths[filepath.ToSlash(rel)] = l
	}
	return paths, err
}

func (d *DataDir) addShard(path string, state *catalog.State, logs map[string]inventory.Log) error {
	listed, expected := logs[path]
	parts := strings.Split(path, "/")
	index, err := strconv.ParseUint(parts[5], 10, 32)
	if err != nil {
		return err
	}
	s := Shard{
		Name:        catalog.Name{Tenant: parts[1], Namespace: parts[2], Stream: parts[3]},
		Incarnation: parts[4], Index: uint32(index), Dir: filepath.Join(d.root, path), Replicated: listed.Replicated,
	}
	s.Stray = state != nil && s.entryIn(state) == nil
	found, err := seglog.Survey(vfs.OS, s.Dir)
	if err != nil || found.Segments == 0 && (s.Stray || !expected) {
		return err
	}
	if err := (inventory.Log{FS: vfs.OS, Dir: s.Dir}).Check(); err != nil && !errors.As(err, &s.Loss) {
		return err
	}
	if found.Segments == 0 && s.Loss == nil {
		s.Loss = &inventory.LossError{Reason: "the catalog lists the shard, but its log is missing", EndLost: true}
	}
	d.Shards = append(d.Shards, s)
	return nil
}

// Scan calls the visit callback for every readable record of a shard, including those that are only in the write-ahead
// log or the state log. It omits trimmed records. It returns the retained offsets, and an error if records are corrupt or missing.
func (d *DataDir) Scan(s *Shard, visit func(seglog.Record) error) (shardplan.Range, error) {
	state, _ := d.State(s) // scanState below reports any error, after the records are visited
	trimmed := state.Trimmed()
	var next uint64
	track := func(r seglog.Record) error {
		next = r.Next()
		retained, err := seglog.RecordsFrom([]seglog.Record{r}, trimmed)
		if err != nil || len(retained) == 0 {
			return err
		}
		return visit(retained[0])
	}
	report, err := d.scanLog(s, track)
	next = max(next, report.Next)
	stored := shardplan.Range{Shard: s.Index, Start: max(report.Oldest, trimmed), End: next}
	if err != nil {
		return stored, err
	}
	_, err = d.scanState(s, func(records []seglog.Record) error {
		records, err := seglog.RecordsFrom(records, next)
		for i := 0; err == nil && i < len(records); i++ {
			err = track(records[i])
		}
		return err
	})
	stored.End = next
	return stored, err
}

// State returns a shard's state, or nil if it has none. For a Quorum shard it returns the last checkpoint.
func (d *DataDir) State(s *Shard) (*shardstate.State, error) {
	return d.scanState(s, func([]seglog.Record) error { return nil })
}

func (d *DataDir) scanState(s *Shard, redo func([]seglog.Record) error) (*shardstate.State, error) {
	journal, err := d.journal(s, "/"+statelog.DirName)
	if err != nil {
		return nil, err
	}
	return statelog.Dir{FS: vfs.OS, Shard: s.Dir}.Scan(journal, redo)
}

// journal returns the part of the write-ahead log that belongs to a shard, or nil if there is no readable write-ahead
// log. An empty suffix selects the shard's records, and the state log's suffix selects its state.
func (d *DataDir) journal(s *Shard, suffix string) (j seglog.Journal, err error) {
	if d.wal != nil {
		j, err = d.wal.Journal(fmt.Sprintf("shard/%s/%d%s", s.Incarnation, s.Index, suffix))
	}
	return j, err
}

// scanLog visits the records in a shard's segments and journal.
func (d *DataDir) scanLog(s *Shard, visit func(seglog.Record) error) (seglog.Report, error) {
	journal, err := d.journal(s, "")
	if err != nil {
		return seglog.Report{}, err
	}
	report, err := seglog.Scan(vfs.OS, s.Dir, journal, visit)
	switch {
	case s.Loss != nil && (err == nil || errors.Is(err, fs.ErrNotExist)):
		err = s.Loss
	case err == nil && report.Verdict == seglog.VerdictRefused:
		err = errors.New(report.Problem.String())
	case err == nil && !report.Compaction.Complete(report.Next):
		err = fmt.Errorf("%w: it ends at offset %d, but is compacted up to offset %d", ErrIncompleteCopy, report.Next, report.Compaction.Point)
	}
	return report, err
}
