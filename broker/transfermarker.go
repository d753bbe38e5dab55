package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs"
)

// transferMarkerName is the file that says that a durable shard was handed to another broker.
// Until the catalog has it there, or has called the move off, it takes nothing more
// here: not after a restart either, for the other one has all of it and may be about to
// become its owner.
const transferMarkerName = "HANDED"

// transferMarker records the broker that a shard was transferred to and the owner epoch of
// the transfer.
type transferMarker struct {
	Epoch uint64 `json:"epoch"`
	To    string `json:"to"`
}

func writeTransferMarker(dir string, h transferMarker) error {
	b, err := json.Marshal(h)
	if err == nil {
		err = vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, transferMarkerName), b, 0o640)
	}
	if err != nil {
		return fmt.Errorf("broker: shard transfer marker: %w", err)
	}
	return nil
}

// wasTransferred says whether a shard was handed over in the move that its place speaks of. A
// note of another one is removed.
func wasTransferred(dir string, p *catalog.ShardPlace) (bool, error) {
	path := filepath.Join(dir, transferMarkerName)
	b, err := os.ReadFile(path)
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
	return false, removeTransferMarker(dir)
}

// removeTransferMarker removes the note; none there is no error.
func removeTransferMarker(dir string) error {
	if err := os.Remove(filepath.Join(dir, transferMarkerName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("broker: shard transfer marker: %w", err)
	}
	return nil
}
