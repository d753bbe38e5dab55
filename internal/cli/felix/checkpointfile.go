package felix

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/text/usertext"
)

const (
	checkpointVersion = 1
	// maxCheckpointBytes exceeds the size of a file with the largest key filter and the most shards.
	maxCheckpointBytes = 4 << 20
	allShards          = -1
)

// selection identifies the records to which a checkpoint applies.
type selection struct {
	Stream string           `json:"stream"`
	Shard  int              `json:"shard"` // or allShards
	Keys   client.KeyFilter `json:"filter,omitzero"`
}

func (s selection) String() string {
	shards := "all shards"
	if s.Shard != allShards {
		shards = fmt.Sprintf("shard %d", s.Shard)
	}
	return fmt.Sprintf("%s (%s, %v)", s.Stream, shards, s.Keys)
}

// savedCheckpoint is the content of a checkpoint file.
type savedCheckpoint struct {
	Version int `json:"felix_checkpoint"`
	selection

	Position string `json:"position"`
	// Checksum detects a changed digit, which would skip records. It covers the values, so reformatting is harmless.
	Checksum uint32 `json:"checksum"`
}

func (s savedCheckpoint) sum() uint32 {
	text := fmt.Appendf(nil, "%q %d %q", s.Stream, s.Shard, s.Position)
	for t := range s.Keys.Terms() {
		text = fmt.Appendf(text, " %x %t", t.Text, t.Prefix)
	}
	return crc32.ChecksumIEEE(text)
}

func encodeCheckpoint(of selection, at client.Checkpoint) ([]byte, error) {
	s := savedCheckpoint{Version: checkpointVersion, selection: of, Position: at.String()}
	s.Checksum = s.sum()
	text, err := json.Marshal(s)
	return append(text, '\n'), err
}

// decodeCheckpoint returns the position in a checkpoint file, if the file belongs to the selection.
func decodeCheckpoint(text []byte, want selection) (at client.Checkpoint, err error) {
	const remedy = "restore it, or delete it to start again"
	if len(text) == 0 {
		return at, errors.New("the file is empty; " + remedy)
	}
	var s savedCheckpoint
	if text, err = usertext.Decode(text); err == nil {
		err = json.Unmarshal(text, &s)
	}
	switch {
	case s.Version > checkpointVersion:
		return at, fmt.Errorf("the file has format version %d; use a newer felix", s.Version)
	case err != nil:
		return at, fmt.Errorf("the file is corrupt or is not a checkpoint: %w; %s", err, remedy)
	case s.Version != checkpointVersion:
		return at, errors.New("the file is not a checkpoint; choose another file")
	case s.Checksum != s.sum():
		return at, errors.New("the file is corrupt: its checksum does not match; " + remedy)
	case s.selection != want:
		return at, fmt.Errorf("the file belongs to %v, but the command reads %v; use the same stream, shard and keys, or another file", s.selection, want)
	}
	if at, err = client.ParseCheckpoint(s.Position); err != nil {
		return at, fmt.Errorf("the file is corrupt: %w; %s", err, remedy)
	}
	if at.IsZero() {
		return at, errors.New("the file is corrupt: it has no position; " + remedy)
	}
	return at, nil
}

// checkpointFile is the locked file of --checkpoint.
type checkpointFile struct {
	name string // as the user gave it
	path string // without symbolic links, which a rename would replace
	perm fs.FileMode
	of   selection
	lock *os.File
	// saved is the position that this process last wrote.
	saved client.Checkpoint
}

// openCheckpointFile locks the file and returns its position, which is zero if the file does not exist.
func openCheckpointFile(name string, of selection) (_ *checkpointFile, at client.Checkpoint, err error) {
	f := &checkpointFile{name: name, path: name, perm: 0o600, of: of}
	if err = f.resolve(); err == nil {
		err = f.acquire()
	}
	if err == nil {
		at, err = f.load()
	}
	if err != nil {
		f.close()
		return nil, at, fmt.Errorf("checkpoint %s: %w", name, err)
	}
	return f, at, nil
}

func (f *checkpointFile) resolve() error {
	if _, err := os.Lstat(f.name); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	info, err := os.Stat(f.name)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("it is not a regular file")
	case info.Size() > maxCheckpointBytes:
		return errors.New("the file is too large to be a checkpoint; choose another file")
	}
	f.perm = info.Mode().Perm() | 0o600
	f.path, err = filepath.EvalSymlinks(f.name)
	return err
}

// acquire locks a second file, because each save replaces the checkpoint itself. That file is never removed, because
// two processes could then lock different files of the same name.
func (f *checkpointFile) acquire() (err error) {
	if f.lock, err = os.OpenFile(f.path+".lock", os.O_RDWR|os.O_CREATE, f.perm); err != nil {
		return fmt.Errorf("cannot write to its directory: %w", err)
	}
	locked, err := tryLock(f.lock)
	if err == nil && !locked {
		return errors.New("another process is using the file; stop that process, or choose another file")
	}
	return err
}

func (f *checkpointFile) load() (client.Checkpoint, error) {
	text, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return client.Checkpoint{}, nil
	}
	if err != nil {
		return client.Checkpoint{}, err
	}
	return decodeCheckpoint(text, f.of)
}

// save replaces the file atomically and durably.
func (f *checkpointFile) save(at client.Checkpoint) error {
	text, err := encodeCheckpoint(f.of, at)
	if err == nil {
		err = vfs.WriteFileAtomic(vfs.OS, f.path, text, f.perm)
	}
	if err != nil {
		return fmt.Errorf("save checkpoint %s: %w", f.name, err)
	}
	f.saved = at
	return nil
}

// close releases the lock.
func (f *checkpointFile) close() {
	if f.lock != nil {
		_ = f.lock.Close() // nothing was written to it
	}
}
