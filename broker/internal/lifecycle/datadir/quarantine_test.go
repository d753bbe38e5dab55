package datadir

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// Quarantine moves exactly the instance's data, and resumes after a crash at any step.
func TestQuarantine(t *testing.T) {
	names := append([]string{"lock", TLSDir, "other"}, instanceData...)
	for crash := -1; crash < len(instanceData); crash++ {
		t.Run(fmt.Sprint("crash ", crash), func(t *testing.T) {
			dir := t.TempDir()
			put := func(name, text string) {
				t.Helper()
				name = filepath.Join(dir, name)
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range names {
				put(filepath.Join(name, "file"), name)
			}
			put(InstanceFile, "0123456789abcdef\n")
			put(filepath.Join(QuarantineDir, "of-before", InstanceFile), "of-before")
			put(filepath.Join(QuarantineDir, "copied-by-hand", "file"), "x")
			put(filepath.Join(QuarantineDir, "nested", InstanceFile), "nested")
			put(filepath.Join(QuarantineDir, "nested", QuarantineDir, "inner", StreamsDir, "t", "n", "durable", "1", "0", "segment"), "x")
			put(filepath.Join(QuarantineDir, "of-before", StreamsDir, "t", "n", "memory", "1", "0", servedMarker), "")
			put(filepath.Join(QuarantineDir, "with-records", StreamsDir, "t", "n", "durable", "1", "0", "segment"), "x")
			if err := MarkRemoved(vfs.OS, dir); err != nil {
				t.Fatal(err)
			}
			for i := range crash + 1 { // moved by a start that did not come to its end
				to := filepath.Join(dir, QuarantineDir, "0123456789abcdef")
				if err := errors.Join(os.MkdirAll(to, 0o700), vfs.OS.Rename(filepath.Join(dir, instanceData[i]), filepath.Join(to, instanceData[i]))); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 { // the second time there is nothing to do
				if err := Quarantine(vfs.OS, dir, slog.New(slog.DiscardHandler)); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range append([]string{InstanceFile}, instanceData...) {
				if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("%s is still there: %v", name, err)
				}
				if _, err := os.Lstat(filepath.Join(dir, QuarantineDir, "0123456789abcdef", name)); err != nil {
					t.Errorf("%s is not quarantined: %v", name, err)
				}
			}
			for _, name := range []string{"lock", TLSDir, "other", filepath.Join(QuarantineDir, "copied-by-hand")} {
				if _, err := os.Lstat(filepath.Join(dir, name, "file")); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if _, err := os.Lstat(filepath.Join(dir, QuarantineDir, "of-before")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("what was quarantined before: %v", err)
			}
			if kept, err := QuarantinedWithRecords(vfs.OS, dir); err != nil || len(kept) != 2 || filepath.Base(kept[0]) != "nested" || filepath.Base(kept[1]) != "with-records" {
				t.Errorf("quarantined instances with records: %q, %v", kept, err)
			}
		})
	}
}

func TestQuarantineSurvivesPowerLoss(t *testing.T) {
	const dir, instance = "/data", "0123456789abcdef"
	log := slog.New(slog.DiscardHandler)
	for _, op := range []faultfs.Op{faultfs.OpRename, faultfs.OpSyncDir} {
		for step, finished := 0, false; !finished; step++ {
			disk := faultfs.New(1)
			for _, name := range instanceData {
				testkit.Must(t, vfs.MkdirAllSync(disk, filepath.Join(dir, name), 0o700))
				testkit.Must(t, vfs.WriteFileAtomic(disk, filepath.Join(dir, name, "file"), []byte(name), 0o600))
			}
			testkit.Must(t, vfs.WriteFileAtomic(disk, filepath.Join(dir, InstanceFile), []byte(instance), 0o600))
			testkit.Must(t, MarkRemoved(disk, dir))
			disk.Inject(faultfs.Fault{Op: op, Skip: step, Times: -1})
			finished = Quarantine(disk, dir, log) == nil

			for seed := range uint64(20) {
				image := disk.CrashImage(faultfs.Random, seed)
				testkit.Must(t, Quarantine(image, dir, log))
				for _, name := range append([]string{InstanceFile}, instanceData...) {
					_, left := image.Stat(filepath.Join(dir, name))
					_, moved := image.Stat(filepath.Join(dir, QuarantineDir, instance, name))
					if left == nil || moved != nil {
						t.Fatalf("find %s after a power loss at %s %d, seed %d: got %v in the data directory and %v in the quarantine, want it in the quarantine only",
							name, op, step, seed, left, moved)
					}
				}
			}
		}
	}
}

// The old copy of a moved shard can be the only intact one.
func TestQuarantineRetainsAndReportsTransferredLog(t *testing.T) {
	dir, segment := t.TempDir(), filepath.Join(StreamsDir, "t", "n", "moved", "1", "0", "segment")
	shard := filepath.Dir(filepath.Join(dir, segment))
	testkit.Must(t, os.MkdirAll(shard, 0o700))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, segment), []byte("x"), 0o600))
	testkit.Must(t, MarkTransferred(vfs.OS, shard, Transfer{OwnerEpoch: 1, To: "b"}))
	for _, instance := range []string{"first", "second"} {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, InstanceFile), []byte(instance), 0o600))
		testkit.Must(t, MarkRemoved(vfs.OS, dir))
		testkit.Must(t, Quarantine(vfs.OS, dir, slog.New(slog.DiscardHandler)))
		if kept, err := QuarantinedWithRecords(vfs.OS, dir); err != nil || len(kept) != 1 || filepath.Base(kept[0]) != "first" {
			t.Errorf("list the quarantine after the %s rejoin: got %q and %v, want the first instance", instance, kept, err)
		}
		if _, err := os.Stat(filepath.Join(dir, QuarantineDir, "first", segment)); err != nil {
			t.Errorf("find the old copy after the %s rejoin: got %v, want no error", instance, err)
		}
	}
}
