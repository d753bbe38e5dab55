package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
)

const (
	// DeletedMarker is a file in a stream's directory on a standalone broker. It permits removing the directory once
	// the catalog no longer lists the stream.
	DeletedMarker = "DELETED"
	// servedMarker records that this broker has served a memory shard.
	servedMarker = "SERVED"
	// transferMarkerFile records that a durable shard was transferred. The destination may become the owner at any
	// moment, so until the catalog completes or cancels the move, the owner rejects writes and the destination does
	// not modify its copy, even after a restart.
	transferMarkerFile = "HANDED"
	// receiptFile is the transfer marker that made this broker the owner. It is needed once the shard is compacted.
	receiptFile = seglog.ReceiptName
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

// Transfer is the content of a transfer marker: the owner epoch, the destination broker and the data handed over.
type Transfer struct {
	OwnerEpoch uint64 `json:"epoch"`
	To         string `json:"to"`
	// Extent describes the shard at the handover. Earlier releases neither write nor read it.
	Extent *Extent `json:"extent,omitempty"`
	// Handovers has the extent that each former owner of the shard last handed over. It passes from owner to
	// owner, because an old copy can outlast several moves.
	Handovers map[string]Extent `json:"handovers,omitempty"`
	// Origin is the cluster id and instance from whose data directory a lost shard is returning. Earlier releases
	// neither write nor read it.
	Origin string `json:"origin,omitempty"`
}

// Includes reports whether the shard that t transferred descends from a copy with the records of x.
func (t Transfer) Includes(x Extent) bool {
	same := func(handed Extent) bool { return handed.End == x.End && handed.Last == x.Last }
	return t.Extent != nil && same(*t.Extent) || slices.ContainsFunc(slices.Collect(maps.Values(t.Handovers)), same)
}

// Extent describes how far a copy of a shard reaches.
type Extent struct {
	// End is the offset after the last record.
	End uint64 `json:"end"`
	// Last is a checksum of the last record, or 0 if that record is unavailable.
	Last uint64 `json:"last,omitempty"`
	// Revision is the revision of the key-value state.
	Revision uint64 `json:"revision,omitempty"`
}

// MarkTransferred records that the shard in dir was transferred.
func MarkTransferred(fsys vfs.FS, dir string, t Transfer) error {
	b, err := json.Marshal(t)
	if err == nil {
		err = vfs.WriteFileAtomic(fsys, filepath.Join(dir, transferMarkerFile), b, 0o640)
	}
	if err != nil {
		return fmt.Errorf("broker: shard transfer marker: %w", err)
	}
	return nil
}

// MarkReturning records the origin of a lost shard that is about to be moved into the data directory of node. The
// marker later replaces the receipt, so it repeats what the receipt proves.
func MarkReturning(fsys vfs.FS, dir, node, origin string) error {
	t, err := ReadTransfer(fsys, dir)
	if err != nil || t.To != node {
		t, _ = ReadReceipt(fsys, dir) // without a receipt, other brokers only retain their old copies
	}
	t.To, t.Origin = node, origin
	return MarkTransferred(fsys, dir, t)
}

// ReadTransfer returns the transfer marker in dir, or the zero Transfer if there is none.
func ReadTransfer(fsys vfs.FS, dir string) (Transfer, error) {
	return readMarker(fsys, filepath.Join(dir, transferMarkerFile))
}

// ReadReceipt returns the transfer that brought a shard to dir, or the zero Transfer if there is none.
func ReadReceipt(fsys vfs.FS, dir string) (Transfer, error) {
	return readMarker(fsys, filepath.Join(dir, receiptFile))
}

func readMarker(fsys vfs.FS, path string) (t Transfer, _ error) {
	b, err := vfs.ReadFile(fsys, path)
	if err == nil {
		err = json.Unmarshal(b, &t)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Transfer{}, fmt.Errorf("broker: shard transfer marker: %w", err)
	}
	return t, nil
}

// WasTransferred reports whether the shard was transferred in the move that its assignment describes. It removes the
// marker of any other move, or keeps it as the receipt if it proves which records the owner received.
func WasTransferred(fsys vfs.FS, dir string, e *catalog.Entry, shard int) (bool, error) {
	t, err := ReadTransfer(fsys, dir)
	if err != nil || t.To == "" {
		return false, err
	}
	switch p := &e.Places[shard]; {
	case t.OwnerEpoch == p.Epoch && t.To == p.Moving:
		return true, nil
	case t.To == p.Owner:
		if err := fsys.Rename(filepath.Join(dir, transferMarkerFile), filepath.Join(dir, receiptFile)); err != nil {
			return false, fmt.Errorf("broker: shard transfer marker: %w", err)
		}
		return false, syncDir(fsys, dir)
	}
	return false, removeIfExists(fsys, filepath.Join(dir, transferMarkerFile)) // harmless if it reappears, because its epoch is over
}

// RemoveTransferMarker durably removes the transfer marker and the receipt, if they exist.
func RemoveTransferMarker(fsys vfs.FS, dir string) error {
	path := filepath.Join(dir, transferMarkerFile)
	if err := removeIfExists(fsys, path+vfs.TempSuffix); err != nil { // left by a crash in MarkTransferred
		return err
	}
	return errors.Join(removeDurably(fsys, filepath.Join(dir, receiptFile)), removeDurably(fsys, path))
}

func removeDurably(fsys vfs.FS, path string) error {
	if _, err := fsys.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := removeIfExists(fsys, path); err != nil {
		return err
	}
	return syncDir(fsys, filepath.Dir(path))
}

func removeIfExists(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("broker: data directory: %w", err)
	}
	return nil
}
