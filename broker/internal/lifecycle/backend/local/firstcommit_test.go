package local

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/format/statelog"
	"felix.dev/felix/internal/testkit"
)

// The first commit creates the state files. Each of its file operations fails in turn, and the power fails afterwards.
func TestShardOpensAfterFailedFirstCommitAndPowerLoss(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	ops := []faultfs.Op{faultfs.OpMkdir, faultfs.OpOpen, faultfs.OpWrite, faultfs.OpDatasync, faultfs.OpRename, faultfs.OpSyncDir}
	for _, op := range ops {
		for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EIO} {
			for name, fault := range map[string]faultfs.Fault{
				"once":            {Times: 1, Name: pathContains("/streams/")},
				"all directories": {Times: -1, Name: pathContains("/streams/")},
				"state directory": {Times: -1, Name: pathContains("/" + statelog.DirName)},
			} {
				t.Run(fmt.Sprintf("%s/%v/%s", op, errno, name), func(t *testing.T) {
					fault.Op, fault.Err = op, errno
					for failFirstCommit(t, fault) {
						fault.Skip++
					}
					if fault.Skip == 0 {
						t.Error("the first commit does not perform this operation")
					}
				})
			}
		}
	}
}

func TestFirstCommitSyncsFewDirectories(t *testing.T) {
	disk := faultfs.New(1)
	f := openState(t, disk, catalog.StreamSpec{})
	defer f.stop()
	testkit.Must(t, f.write("publish"))
	var syncs atomic.Int64
	disk.Inject(faultfs.Fault{Op: faultfs.OpSyncDir, Name: func(name string) bool {
		if strings.Contains(name, "/streams") {
			syncs.Add(1)
		}
		return false
	}})
	testkit.Must(t, f.write("cursor-1")) // without a record, which could need another marker
	if got, limit := syncs.Load(), int64(3); got > limit {
		t.Errorf("first commit: got %d directory syncs, want at most %d", got, limit)
	}
}

func pathContains(part string) func(string) bool {
	return func(name string) bool { return strings.Contains(name, part) }
}

// failFirstCommit checks the shard after a power failure at each attempt to commit. It reports whether the first
// attempt reached the fault.
func failFirstCommit(t *testing.T, fault faultfs.Fault) (reached bool) {
	t.Helper()
	disk := faultfs.New(1)
	f := openState(t, disk, catalog.StreamSpec{})
	defer f.stop()
	testkit.Must(t, f.write("publish"))
	acknowledged := map[string]bool{"publish": true}
	var calls atomic.Int64
	matches := fault.Name
	fault.Name = func(name string) bool {
		if matches(name) {
			calls.Add(1)
		}
		return matches(name)
	}
	disk.Inject(fault)
	for _, name := range []string{"commit-1", "commit-2"} {
		if f.write(name) == nil {
			acknowledged[name] = true
		}
		if name == "commit-1" {
			reached = int(calls.Load()) > fault.Skip
		}
		for _, policy := range []faultfs.Policy{faultfs.Drop, faultfs.Random} {
			reopened := openState(t, disk.CrashImage(policy, uint64(fault.Skip)), catalog.StreamSpec{})
			reopened.check(acknowledged)
			testkit.Must(t, reopened.write("commit-3"))
			reopened.stop()
		}
	}
	return reached
}
