package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
)

// Names of the entries of a data directory.
const (
	LockFile      = "lock"
	CatalogFile   = "catalog.json"
	ClockFile     = "clock.json"
	InstanceFile  = "instance"
	ResetKeyFile  = "quic-reset.key"
	ReserveFile   = "reserve"
	TLSDir        = "tls"
	DevDir        = "dev"
	StreamsDir    = "streams"
	WALDir        = "wal"
	RaftDir       = "raft"
	QuarantineDir = "removed"
)

const dirPerm = 0o750

// StreamDir returns the directory of one incarnation of a stream.
func StreamDir(dataDir string, e *catalog.Entry) string {
	n := e.Spec.Name
	return filepath.Join(dataDir, StreamsDir, n.Tenant, n.Namespace, n.Stream, e.Incarnation)
}

// ShardDir returns the directory of a shard's log.
func ShardDir(dataDir string, e *catalog.Entry, shard int) string {
	return filepath.Join(StreamDir(dataDir, e), strconv.Itoa(shard))
}

// StreamDirs lists the directories of all stream incarnations. The last element of each path is the incarnation.
func StreamDirs(fsys vfs.FS, dataDir string) ([]string, error) {
	const depth = 4 // tenant, namespace, stream, incarnation
	dirs := []string{filepath.Join(dataDir, StreamsDir)}
	for range depth {
		var children []string
		for _, dir := range dirs {
			entries, err := fsys.ReadDir(dir)
			// Ignore unreadable directories, such as lost+found, and symbolic links to files.
			if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ENOTDIR) {
				return nil, fmt.Errorf("broker: data directory: %w", err)
			}
			for _, e := range entries {
				if !e.Type().IsRegular() {
					children = append(children, filepath.Join(dir, e.Name()))
				}
			}
		}
		dirs = children
	}
	return dirs, nil
}

// FindStream returns the directories of an incarnation whose stream name is unknown. It scans all streams.
func FindStream(fsys vfs.FS, dataDir, incarnation string) ([]string, error) {
	dirs, err := StreamDirs(fsys, dataDir)
	return slices.DeleteFunc(dirs, func(dir string) bool { return filepath.Base(dir) != incarnation }), err
}

// HasStreams reports whether the directory contains stream data.
func HasStreams(fsys vfs.FS, dataDir string) (bool, error) {
	dirs, err := StreamDirs(fsys, dataDir)
	return len(dirs) > 0, err
}
