package bench

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"felix.dev/felix/broker/vfs"
)

// The disk probe overwrites probeCount zeroed blocks and syncs after each one, as the write-ahead log does.
const (
	probeBlockSize = 4 << 10
	probeCount     = 200
)

// probeSync returns the median time to write and sync one block in dir. This is a lower bound on the latency
// of a replicated write.
func probeSync(dir string) (_ time.Duration, err error) {
	name := filepath.Join(dir, "sync-probe")
	f, err := vfs.OS.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, fmt.Errorf("measure disk sync time: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close(), vfs.OS.Remove(name)) }()
	if _, err := f.WriteAt(make([]byte, probeBlockSize*probeCount), 0); err != nil {
		return 0, fmt.Errorf("measure disk sync time: %w", err)
	}
	if err := f.Datasync(); err != nil {
		return 0, fmt.Errorf("measure disk sync time: %w", err)
	}
	block := bytes.Repeat([]byte{1}, probeBlockSize)
	took := make([]time.Duration, probeCount)
	for i := range took {
		start := time.Now()
		if _, err := f.WriteAt(block, int64(i)*probeBlockSize); err != nil {
			return 0, fmt.Errorf("measure disk sync time: %w", err)
		}
		if err := f.Datasync(); err != nil {
			return 0, fmt.Errorf("measure disk sync time: %w", err)
		}
		took[i] = time.Since(start)
	}
	slices.Sort(took)
	return took[probeCount/2], nil
}
