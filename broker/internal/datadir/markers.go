package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
)

const (
	// DeletedMarker is a file in a stream's directory on a standalone broker. It permits removing the directory once
	// the catalog no longer lists the stream.
	DeletedMarker = "DELETED"
	// servedMarker records that this broker has served a memory shard.
	servedMarker = "SERVED"
	// transferMarkerFile records that a durable shard was transferred. The destination may
	// become the owner at any moment, so the shard rejects writes, even after a restart, until
	// the catalog completes or cancels the move.
	transferMarkerFile = "HANDED"
)

// MarkDeleted writes the deletion marker into a stream's directory.
func MarkDeleted(fsys vfs.FS, dir string) error {
	if err := vfs.MkdirAllSync(fsys, dir, dirPerm); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, filepath.Join(dir, DeletedMarker), nil, 0o640)
}

// UnmarkDeleted removes the deletion marker, if there is one.
func UnmarkDeleted(fsys vfs.FS, dir string) error {
	return removeIfExists(fsys, filepath.Join(dir, DeletedMarker))
}

// MarkServed records that a memory shard is served from dir, and reports whether this is the first time.
func MarkServed(fsys vfs.FS, dir string) (bool, error) {
	path := filepath.Join(dir, servedMarker)
	_, err := fsys.Stat(path)
	if err == nil { // an earlier call may have failed, or been killed, before the marker's name was durable
		return false, syncDir(fsys, dir)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("broker: memory shard: %w", err)
	}
	if err := vfs.MkdirAllSync(fsys, dir, dirPerm); err != nil {
		return false, fmt.Errorf("broker: memory shard: %w", err)
	}
	if err := vfs.WriteFileAtomic(fsys, path, nil, 0o640); err != nil {
		return false, fmt.Errorf("broker: memory shard: %w", err)
	}
	return true, nil
}

// transferMarker is the content of transferMarkerFile: the owner epoch and the destination broker.
type transferMarker struct {
	Epoch uint64 `json:"epoch"`
	To    string `json:"to"`
}

// MarkTransferred records that the shard in dir was transferred to another broker during an owner epoch.
func MarkTransferred(fsys vfs.FS, dir string, epoch uint64, to string) error {
	b, err := json.Marshal(transferMarker{Epoch: epoch, To: to})
	if err == nil {
		err = vfs.WriteFileAtomic(fsys, filepath.Join(dir, transferMarkerFile), b, 0o640)
	}
	if err != nil {
		return fmt.Errorf("broker: shard transfer marker: %w", err)
	}
	return nil
}

// WasTransferred reports whether the shard was transferred in the move that p describes. It
// removes the marker of any other move.
func WasTransferred(fsys vfs.FS, dir string, p *catalog.ShardPlace) (bool, error) {
	path := filepath.Join(dir, transferMarkerFile)
	b, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	var h transferMarker
	if err == nil {
		err = json.Unmarshal(b, &h)
	}
	if err != nil {
		return false, fmt.Errorf("broker: shard transfer marker: %w", err)
	}
	if h.Epoch == p.Epoch && h.To == p.Moving {
		return true, nil
	}
	return false, RemoveTransferMarker(fsys, dir)
}

// RemoveTransferMarker removes the transfer marker, if there is one.
func RemoveTransferMarker(fsys vfs.FS, dir string) error {
	return removeIfExists(fsys, filepath.Join(dir, transferMarkerFile))
}

func removeIfExists(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("broker: data directory: %w", err)
	}
	return nil
}
