package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/vfs"
)

const instanceBytes = 8

// Instance reads or creates the identity of a data directory. A broker that lost its data gets a new identity, so Raft
// does not mistake it for the voter that stored the lost logs.
func Instance(fsys vfs.FS, path string) (string, error) {
	b, err := vfs.ReadFile(fsys, path)
	if err == nil {
		id := strings.TrimSpace(string(b))
		if raw, err := hex.DecodeString(id); err != nil || len(raw) != instanceBytes {
			return "", fmt.Errorf("broker: %s is corrupt: contains %q, expected %d hexadecimal digits", path, id, 2*instanceBytes)
		}
		return id, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("broker: instance: %w", err)
	}
	raw := make([]byte, instanceBytes)
	_, _ = rand.Read(raw) // rand.Read never fails
	id := hex.EncodeToString(raw)
	if err := vfs.WriteFileAtomic(fsys, path, []byte(id+"\n"), 0o640); err != nil {
		return "", fmt.Errorf("broker: instance: %w", err)
	}
	return id, nil
}

// ResetKey reads or creates the QUIC stateless reset key. With the same key after a restart,
// clients learn immediately that their connections are gone.
func ResetKey(fsys vfs.FS, path string) (*quic.StatelessResetKey, error) {
	var key quic.StatelessResetKey
	b, err := vfs.ReadFile(fsys, path)
	switch {
	case err == nil && len(b) == len(key):
		copy(key[:], b)
		return &key, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("broker: reset key: %w", err)
	}
	_, _ = rand.Read(key[:]) // rand.Read never fails
	if err := vfs.WriteFileAtomic(fsys, path, key[:], 0o600); err != nil {
		return nil, fmt.Errorf("broker: reset key: %w", err)
	}
	return &key, nil
}
