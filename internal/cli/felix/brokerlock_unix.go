//go:build unix

package felix

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"felix.dev/felix/internal/copy/offline"
)

// findRunningBroker returns the data directory that contains dir if a running broker has locked it, and otherwise "".
// It also returns " (process PID)" for use in messages, if the PID is known. The check briefly takes a shared lock,
// which would make a broker that starts at that instant fail as if another were running.
func findRunningBroker(dir string) (dataDir, process string) {
	at, err := filepath.Abs(dir)
	if err != nil {
		return "", ""
	}
	for ; ; at = filepath.Dir(at) {
		if offline.IsDataDir(at) {
			// Check only the nearest data directory, so quarantined data inside a running broker's directory counts as
			// unlocked.
			if !isLocked(filepath.Join(at, "lock")) {
				return "", ""
			}
			if pid, err := os.ReadFile(filepath.Join(at, "lock")); err == nil && len(pid) > 1 {
				process = " (process " + strings.TrimSpace(string(pid)) + ")"
			}
			return at, process
		}
		if at == filepath.Dir(at) {
			return "", ""
		}
	}
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // releases the lock
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}
