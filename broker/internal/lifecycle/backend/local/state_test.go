package local

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wal"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/inventory"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/format/statelog"
	"felix.dev/felix/internal/testkit"
)

// stateFixture is a Durable shard with small segments.
type stateFixture struct {
	*Shard
	t    testing.TB
	dir  string
	stop func()
}

func tryOpenState(t testing.TB, fsys vfs.FS, spec catalog.StreamSpec) (*stateFixture, error) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	m, err := metrics.New(prometheus.NewRegistry())
	testkit.Must(t, err)
	w, _, err := wal.Open(wal.Config{FS: fsys, Dir: "/data/wal", Alone: -1})
	testkit.Must(t, err)
	spec.Name, spec.Durability, spec.Shards = catalog.Name{Tenant: "t", Namespace: "n", Stream: "s"}, catalog.Durable, 1
	e := &catalog.Entry{Spec: spec, Incarnation: strings.Repeat("ab", 16), FirstOffsets: []uint64{0}}
	b := New(Config{Env: &backend.Env{DataDir: "/data", Volume: vfs.OS, FS: fsys, SegmentBytes: 4 << 10, Metrics: m, Log: log}, Journals: NewJournals(w, vfs.OS, "/data", log, nil)})
	f := &stateFixture{t: t, dir: datadir.ShardDir("/data", e, 0)}
	f.Shard, err = b.openShard(e, 0, new(slot))
	f.stop = sync.OnceFunc(func() { // injected faults can make closing fail
		if f.Shard != nil {
			_ = f.Release(context.Background(), stream.EndShutdown)
		}
		_ = w.Close()
	})
	t.Cleanup(f.stop)
	return f, err
}

func openState(t testing.TB, fsys vfs.FS, spec catalog.StreamSpec) *stateFixture {
	t.Helper()
	f, err := tryOpenState(t, fsys, spec)
	testkit.Must(t, err)
	return f
}

func (f *stateFixture) commit(key string) (uint64, error) {
	return f.Commit(f.t.Context(), stream.Commit{Event: []byte(key), Changes: []stream.StateChange{{Key: key, Value: make([]byte, 100)}}})
}

func (f *stateFixture) publish(payload string) error {
	done := make(chan error, 1)
	f.Publish(&stream.Publish{Records: wire.RecordsOf([]byte(payload)), Done: func(r stream.Result) { done <- r.Err }})
	return <-done
}

// cursor returns a command without a record that stores the committed mark.
func (f *stateFixture) cursor(key string) shardstate.Command {
	change := shardstate.Change{Table: shardstate.TableGroups, Key: key, Entry: shardstate.Entry{Version: f.Mark()}}
	return shardstate.Command{Machine: shardstate.MachineLoad, Data: shardstate.AppendChanges(nil, change)}
}

// write performs the operation that the prefix of name selects.
func (f *stateFixture) write(name string) (err error) {
	switch {
	case strings.HasPrefix(name, "commit"):
		_, err = f.commit(name)
	case strings.HasPrefix(name, "cursor"):
		_, err = f.Execute(f.t.Context(), f.cursor(name))
	default:
		err = f.publish(name)
	}
	return err
}

// check verifies that the state matches the records, and that each write is present or absent as wanted.
func (f *stateFixture) check(want map[string]bool) {
	f.t.Helper()
	present, events, keys := map[string]bool{}, map[string]uint64{}, map[string]uint64{}
	for at := uint64(0); at < f.Mark(); {
		records, err := f.Archive.Records(at, 1<<20)
		testkit.Must(f.t, err)
		for _, r := range records {
			payloads, err := logpage.Events(&r)
			testkit.Must(f.t, err)
			for i, p := range payloads.All() {
				if present[string(p)] = true; strings.HasPrefix(string(p), "commit") {
					events[string(p)] = r.Base + uint64(i)
				}
			}
			at = r.Next()
		}
	}
	for key, e := range f.Tables().From(shardstate.TableCommits, "") {
		keys[key] = e.Version
	}
	if !maps.Equal(events, keys) {
		f.t.Fatalf("events %v, but state %v", events, keys)
	}
	for key, e := range f.Tables().From(shardstate.TableGroups, "") {
		if present[key] = true; e.Version > f.Mark() {
			f.t.Fatalf("%s is at %d, beyond the log's end %d", key, e.Version, f.Mark())
		}
	}
	for name, wanted := range want {
		if present[name] != wanted {
			f.t.Fatalf("%s: present = %v", name, !wanted)
		}
	}
}

func TestStateAndRecordsAgreeAfterFaultsAndCrashes(t *testing.T) {
	rng := testkit.Rand(t)
	ops := []faultfs.Op{faultfs.OpWrite, faultfs.OpWrite, faultfs.OpDatasync, faultfs.OpOpen, faultfs.OpRename, faultfs.OpSyncDir}
	for run := range testkit.Cases(20, 400) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			var spec catalog.StreamSpec
			if run%4 == 3 {
				spec.Fsync = catalog.Fsync{Mode: catalog.FsyncInterval, Every: time.Hour}
			}
			disk, known := faultfs.New(rng.Uint64()), map[string]bool{}
			for round := range 4 {
				f, running, outcomes := openState(t, disk, spec), disk, maps.Clone(known)
				f.check(known)
				running.Inject(faultfs.Fault{
					Op: ops[rng.IntN(len(ops))], Skip: rng.IntN(1 << rng.IntN(7)), Times: rng.IntN(4), Bytes: rng.IntN(40),
					Err: []error{syscall.ENOSPC, syscall.EIO}[rng.IntN(2)], Name: func(name string) bool { return strings.HasPrefix(name, f.dir) },
				})
				left, policy, seed := rng.IntN(80), []faultfs.Policy{faultfs.Drop, faultfs.Random, faultfs.Keep}[rng.IntN(3)], rng.Uint64()
				var mu sync.Mutex
				var writers sync.WaitGroup
				for _, kind := range []string{"commit-a", "commit-b", "cursor", "publish"} {
					writers.Go(func() {
						for i := range 20 {
							name := fmt.Sprint(kind, round, ".", i)
							err := f.write(name)
							mu.Lock()
							if e, failed := errors.AsType[*stream.Error](err); failed && e.Retry != wire.RetryOutcomeUnknown {
								outcomes[name] = false
							} else if !failed && (kind != "publish" || spec.Fsync.Mode == "") {
								outcomes[name] = true
							}
							if left--; left == -1 {
								known, disk = maps.Clone(outcomes), running.CrashImage(policy, seed)
							}
							mu.Unlock()
						}
					})
				}
				writers.Wait()
				f.stop()
			}
			openState(t, disk, spec).check(known)
		})
	}
}

func TestDemotionSurvivesPowerLoss(t *testing.T) {
	disk, spec := faultfs.New(1), catalog.StreamSpec{Fsync: catalog.Fsync{Mode: catalog.FsyncInterval, Every: time.Hour}}
	f := openState(t, disk, spec)
	testkit.Must(t, f.publish("unsynced"))
	end, err := f.SetRole(t.Context(), stream.Role{Standby: true, Epoch: 1})
	testkit.Must(t, err)
	f = openState(t, disk.CrashImage(faultfs.Drop, 0), spec)
	for _, op := range []string{"publish", "commit", "cursor"} {
		if err := f.write(op); !errors.Is(err, stream.ErrStandby) || f.Mark() != end {
			t.Errorf("%s after the restart: got %v at offset %d, want %v at %d", op, err, f.Mark(), stream.ErrStandby, end)
		}
	}
}

func TestFullDiskRejectsCommitsUntilSpaceReturns(t *testing.T) {
	for skip, retry := range []wire.Retry{wire.RetryAfter, wire.RetryOutcomeUnknown} {
		disk := faultfs.New(1)
		f := openState(t, disk, catalog.StreamSpec{})
		testkit.Must(t, f.write("commit-1"))
		// With skip, the entry is stored, but neither its record nor its cancellation.
		disk.Inject(faultfs.Fault{Op: faultfs.OpWrite, Skip: skip, Times: -1, Err: syscall.ENOSPC, Name: func(name string) bool { return strings.HasPrefix(name, f.dir) }})
		if e, ok := errors.AsType[*stream.Error](f.write("commit-2")); !ok || e.Retry != retry {
			t.Fatalf("got %v, want retry class %s", e, retry)
		}
		disk.Heal()
		testkit.Must(t, f.write("publish"))
		want := map[string]bool{"commit-1": true, "commit-2": false, "publish": true}
		f.check(want)
		openState(t, disk.CrashImage(faultfs.Drop, 0), catalog.StreamSpec{}).check(want)
	}
}

func TestCommandsShareAFlushAndAreInvisibleBeforeIt(t *testing.T) {
	disk := faultfs.New(1)
	f := openState(t, disk, catalog.StreamSpec{})
	testkit.Must(t, f.write("cursor"))
	before := disk.Counts().Of(faultfs.OpDatasync)
	entered, release := disk.Hold(faultfs.OpDatasync, nil)
	defer release()
	done := make(chan error, 100)
	for i := range cap(done) {
		f.Submit(f.cursor(fmt.Sprint(i)), func(_ any, err error) { done <- err })
	}
	<-entered
	if view, err := f.ReadState(t.Context()); err != nil || view.Revision() != 1 || len(done) > 0 {
		t.Errorf("before the flush: revision %d, %d responses, %v", view.Revision(), len(done), err)
	}
	release()
	for range cap(done) {
		testkit.Must(t, <-done)
	}
	if n := disk.Counts().Of(faultfs.OpDatasync) - before; n > 10 || f.Mark() != 0 {
		t.Errorf("%d flushes and %d offsets for %d commands", n, f.Mark(), cap(done))
	}
}

func TestStateOutlivesRetentionAndItsLogIsCompacted(t *testing.T) {
	disk, spec := faultfs.New(1), catalog.StreamSpec{Retention: catalog.Retention{MaxBytes: 8 << 10}}
	f := openState(t, disk, spec)
	testkit.Must(t, f.write("commit-first"))
	for range 500 {
		testkit.Must(t, f.write("commit-again"))
	}
	testkit.Eventually(t, "both logs are trimmed", func() bool {
		testkit.Must(t, f.write("commit-again"))
		files, err := disk.ReadDir(filepath.Join(f.dir, statelog.DirName))
		return err == nil && len(files) <= 6 && f.Oldest() > 0
	})
	v, err := openState(t, disk.CrashImage(faultfs.Drop, 0), spec).StateGet(t.Context(), "commit-first")
	if err != nil || len(v.Value) != 100 || *v.Version != 0 || *v.AsOf != f.Mark()-1 {
		t.Errorf("got %+v, %v", v, err)
	}
}

func TestStateFilesFollowTheShard(t *testing.T) {
	disk := faultfs.New(1)
	f := openState(t, disk, catalog.StreamSpec{})
	testkit.Must(t, f.write("publish"))
	if files, err := disk.ReadDir(f.dir); err != nil || len(files) != 1 {
		t.Errorf("a shard without state has the files %v, %v", files, err)
	}
	testkit.Must(t, f.write("commit"))
	f.stop()
	for _, name := range []string{"snapshot", strings.Repeat("0", 20) + ".log"} {
		image := disk.CrashImage(faultfs.Keep, 0)
		testkit.Must(t, image.Remove(filepath.Join(f.dir, statelog.DirName, name)))
		if _, err := tryOpenState(t, image, catalog.StreamSpec{}); !statelog.Lost(err) {
			t.Errorf("open without %s: %v", name, err)
		}
	}
	testkit.Must(t, datadir.RemoveLog(disk, f.dir))
	if files, err := disk.ReadDir(f.dir); err == nil || disk.OpenFiles() > 0 {
		t.Errorf("after removal: files %v, %d open", files, disk.OpenFiles())
	}
}

func wantCode(t *testing.T, err error, code wire.Code) {
	t.Helper()
	if e, ok := errors.AsType[*stream.Error](err); !ok || e.Code != code {
		t.Errorf("got %v, want %s", err, code)
	}
}

func TestConditionalPublishAndTrim(t *testing.T) {
	disk, ctx := faultfs.New(1), t.Context()
	f := openState(t, disk, catalog.StreamSpec{})
	p := stream.ConditionalPublish{Records: wire.RecordsOf(make([]byte, 3000), make([]byte, 3000))}
	for ; p.Expected < 6; p.Expected += 2 {
		if offset, err := f.PublishIf(ctx, p); err != nil || offset != p.Expected {
			t.Fatalf("got offset %d, %v", offset, err)
		}
		_, err := f.PublishIf(ctx, p)
		if e, ok := errors.AsType[*stream.OffsetMismatchError](err); !ok || e.Tail != p.Expected+2 {
			t.Fatalf("repeated publish: %v", err)
		}
	}
	_, err := f.Trim(ctx, stream.Trim{Before: 7, Expected: 6})
	wantCode(t, err, wire.CodeInvalidRequest)
	if got, err := f.Trim(ctx, stream.Trim{Before: 5, Expected: 6, Headers: []byte("h")}); err != nil || *got.Offset != 6 || got.Oldest != 5 {
		t.Fatalf("trim: %+v, %v", got, err)
	}
	for _, f := range []*stateFixture{f, openState(t, disk.CrashImage(faultfs.Drop, 0), catalog.StreamSpec{})} {
		if got, err := f.Trim(ctx, stream.Trim{Before: 4, Expected: 7}); err != nil || got != (stream.Trimmed{Oldest: 5}) || string(f.TrimHeaders()) != "h" {
			t.Errorf("second trim: %+v, %v, headers %q", got, err, f.TrimHeaders())
		}
		testkit.Eventually(t, "the space is freed", func() bool { return f.Info().LogBytes < 8000 })
	}
	testkit.Must(t, f.write("commit"))
	_, err = f.Trim(ctx, stream.Trim{Before: 6, Expected: 8})
	wantCode(t, err, wire.CodeStreamHasCommits)
}

func TestCommitsBeyondLimitsWriteNothing(t *testing.T) {
	f := openState(t, faultfs.New(1), catalog.StreamSpec{Retention: catalog.Retention{MaxBytes: 100, OnFull: catalog.RejectNew}})
	for _, c := range []stream.Commit{
		{Event: make([]byte, stream.MaxCommitBytes+1)},
		{Changes: make([]stream.StateChange, stream.MaxCommitChanges+1)},
		{Changes: []stream.StateChange{{Key: strings.Repeat("k", stream.MaxStateKeyBytes+1)}}},
		{Changes: []stream.StateChange{{Value: make([]byte, stream.MaxStateValueBytes+1)}}},
	} {
		_, err := f.Commit(t.Context(), c)
		wantCode(t, err, wire.CodeLimitExceeded)
	}
	wantCode(t, f.write("commit"), wire.CodeOverloaded)
	testkit.Must(t, f.write("cursor")) // needs no space in the stream
	f.check(map[string]bool{"commit": false, "": false, "cursor": true})
}

// rollWithoutDirectorySync publishes until a roll has renamed its segment but failed to sync the directory.
func rollWithoutDirectorySync(t *testing.T, disk *faultfs.FS, errno syscall.Errno) (_ *stateFixture, acknowledged map[string]bool) {
	t.Helper()
	f, acknowledged := openState(t, disk, catalog.StreamSpec{}), map[string]bool{}
	disk.Inject(faultfs.Fault{Op: faultfs.OpSyncDir, Times: -1, Err: errno, Name: func(name string) bool { return name == f.dir }})
	for i := range 10 {
		name := fmt.Sprint(i, strings.Repeat("x", 1000))
		if f.publish(name) != nil {
			return f, acknowledged
		}
		acknowledged[name] = true
	}
	t.Fatal("no publish failed")
	return nil, nil
}

func TestShardOpensAfterFailedRollAndPowerLoss(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EIO} {
		t.Run(errno.Error(), func(t *testing.T) {
			disk := faultfs.New(1)
			f, acknowledged := rollWithoutDirectorySync(t, disk, errno)
			_ = f.Segments.Close() // waits for the index to be written, and does not update the inventory
			for seed := range uint64(32) {
				openState(t, disk.CrashImage(faultfs.Random, seed), catalog.StreamSpec{}).check(acknowledged)
			}
		})
	}
}

func TestInventoryOmitsSegmentWithUnsyncedName(t *testing.T) {
	for name, update := range map[string]func(*testing.T, *stateFixture, *faultfs.FS) *faultfs.FS{
		"close": func(_ *testing.T, f *stateFixture, disk *faultfs.FS) *faultfs.FS {
			f.stop()
			return disk
		},
		"open after a kill": func(t *testing.T, _ *stateFixture, disk *faultfs.FS) *faultfs.FS {
			disk = disk.Clone(1)
			openState(t, disk, catalog.StreamSpec{})
			return disk
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := faultfs.New(1)
			f, acknowledged := rollWithoutDirectorySync(t, disk, syscall.ENOSPC)
			disk = update(t, f, disk)
			// The kernel can write the entry back at any time.
			dir := filepath.Join("/data", inventory.Dir)
			files, err := disk.ReadDir(dir)
			testkit.Must(t, err)
			entry := filepath.Join(dir, files[0].Name())
			data, err := vfs.ReadFile(disk, entry)
			testkit.Must(t, errors.Join(err, vfs.WriteFileAtomic(disk, entry, data, 0o640), disk.SyncDir("/data")))
			openState(t, disk.CrashImage(faultfs.Drop, 0), catalog.StreamSpec{}).check(acknowledged)
		})
	}
}

func TestRetentionAfterFailedRollLeavesADurableSegment(t *testing.T) {
	disk := faultfs.New(1)
	f, _ := rollWithoutDirectorySync(t, disk, syscall.ENOSPC)
	f.Segments.SetRetention(seglog.Retention{MaxBytes: 100})
	if _, err := f.Segments.Trim(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("trim while the directory cannot be synced: %v", err)
	}
	for seed := range uint64(32) {
		reopened := openState(t, disk.CrashImage(faultfs.Random, seed), catalog.StreamSpec{})
		if err := reopened.Segments.Err(); err != nil || reopened.Mark() != f.Mark() {
			t.Fatalf("seed %d: committed mark %d, want %d: %v", seed, reopened.Mark(), f.Mark(), err)
		}
	}
	disk.Heal()
	_, err := f.Segments.Trim()
	testkit.Must(t, err)
	if found, err := seglog.Survey(disk, f.dir); err != nil || found.First != f.Mark() {
		t.Errorf("after the disk recovered: %+v, %v", found, err)
	}
}
