package datadir

import (
	"errors"
	"syscall"
	"testing"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// Without the marker, a memory shard starts again at its first offset.
func TestServedMarkerOfAKilledBrokerSurvivesPowerLoss(t *testing.T) {
	disk := faultfs.New(1)
	testkit.Must(t, vfs.MkdirAllSync(disk, "/shard", dirPerm))
	testkit.Must(t, vfs.WriteFileSynced(disk, "/shard/"+servedMarker, nil, 0o640))
	disk.Inject(faultfs.Fault{Op: faultfs.OpSyncDir, Err: syscall.ENOSPC})
	if _, err := MarkServed(disk, "/shard"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("while the directory cannot be synced: %v", err)
	}
	for _, after := range []string{"the kill", "the power failure"} {
		if first, err := MarkServed(disk, "/shard"); first || err != nil {
			t.Errorf("after %s: first = %t, %v", after, first, err)
		}
		disk = disk.CrashImage(faultfs.Drop, 1)
	}
}

func TestSyncExistingToleratesOnlyAReadOnlyDisk(t *testing.T) {
	for _, op := range []faultfs.Op{faultfs.OpDatasync, faultfs.OpSyncDir} {
		for injected, want := range map[error]error{syscall.ENOSPC: syscall.ENOSPC, syscall.EROFS: nil, syscall.EIO: syscall.EIO} {
			disk := faultfs.New(1)
			testkit.Must(t, vfs.WriteFileUnsynced(disk, "/file", nil, 0o640))
			disk.Inject(faultfs.Fault{Op: op, Err: injected})
			if err := SyncExisting(disk, "/file"); !errors.Is(err, want) {
				t.Errorf("%s fails with %v: got %v, want %v", op, injected, err, want)
			}
		}
	}
}
