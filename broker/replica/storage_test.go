package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// While storage rejects committed entries, the group reports that it is stuck and rejects publishes unwritten.
// It recovers without a restart.
func TestRecoversFromStorageErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ fail, heal func(*faultfs.FS) }{
		"full":      {func(f *faultfs.FS) { f.SetSpace(1) }, func(f *faultfs.FS) { f.SetSpace(-1) }},
		"read-only": {func(f *faultfs.FS) { f.SetReadOnly(true) }, func(f *faultfs.FS) { f.SetReadOnly(false) }},
		"broken": {func(f *faultfs.FS) {
			f.Inject(faultfs.Fault{Op: faultfs.OpWrite, Err: syscall.EIO})
		}, func(f *faultfs.FS) { f.Heal() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				b := newFixture(t, 3, nil)
				a := b.lead(0)
				key, other := b.openShard(a, 0, Opening{}), b.openShard(a, 1, Opening{})
				a.mustPublish(key, "before")
				b.settle()
				c.fail(a.fs)
				under := a.publishAsync(key, &stream.Publish{Records: region("under way", strings.Repeat("x", 40<<10))})
				b.waitUntil("the group is stuck", func() bool { return a.g.Stuck() != nil })
				var e *stream.Error
				if r := a.publish(other, "no"); !errors.As(r.Err, &e) || e.Code != wire.CodeStorage || e.Retry != wire.RetryAfter {
					t.Errorf("a publish meanwhile: %v", r)
				}
				b.settle(b.nodes[1], b.nodes[2]) // the other replicas continue
				c.heal(a.fs)
				if r := a.wait(under); r.Err != nil || r.Offset != 1 {
					t.Errorf("what was under way: %v", r)
				}
				b.waitUntil("it goes on", func() bool { return a.g.Stuck() == nil })
				a.mustPublish(other, "after")
				b.checkReplicasEqual(key, other)
			})
		})
	}
}

// A shard that cannot be opened on a full disk is opened once there is free space.
func TestOpenIsRetriedOnFullDisk(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		b.lead(0)
		f := b.nodes[1]
		f.fs.SetReadOnly(true)
		key := b.openShard(b.nodes[0], 0, Opening{})
		b.nodes[0].mustPublish(key, "x")
		b.waitUntil("the follower is stuck", func() bool { return f.g.Stuck() != nil })
		f.fs.SetReadOnly(false)
		b.checkReplicasEqual(key)
	})
}

// An entry that this release cannot decode stops the replica and is not skipped.
func TestUnreadableEntryStops(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 1, nil)
		a := b.lead(0)
		p := a.Propose([]byte{entryVersion + 1, kindBatch})
		b.waitUntil("it is stuck", func() bool { return a.g.Stuck() != nil })
		if !errors.Is(a.g.Stuck(), errBadEntry) {
			t.Error(a.g.Stuck())
		}
		a.stop()
		<-p.Done()
	})
}

// Invalid settings are rejected. If they arrive in an entry, as from another release, they do not stop the
// group.
func TestInvalidSettings(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		a := b.lead(0)
		for _, bad := range [][]byte{[]byte("{"), spec(testSpec{Entries: 1 << 30})} {
			if err := a.g.OpenShard(t.Context(), Opening{Key: testKey(0), Spec: bad}); err == nil {
				t.Errorf("%s was taken", bad)
			}
			c := change{kindOpen, Opening{Key: testKey(0), Spec: bad}}
			data, err := c.encode()
			if err != nil {
				t.Fatal(err)
			}
			<-a.Propose(data).Done()
			a.mustPublish(testKey(0), "x")
			b.checkReplicasEqual(testKey(0))
			if err := a.g.Drop(t.Context(), testKey(0)); err != nil {
				t.Fatal(err)
			}
			b.waitUntil("its data is gone", func() bool {
				_, e1 := b.nodes[0].fs.Stat(shardPath(testKey(0)))
				_, e2 := b.nodes[1].fs.Stat(shardPath(testKey(0)))
				return e1 != nil && e2 != nil
			})
		}
	})
}

// After a flush fails during a snapshot, the log is reopened so that later snapshots succeed, even without
// further appends.
func TestSnapshotAfterFailedFlush(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{})
		a.mustPublish(key, "one", "two")
		b.settle()
		a.fs.Inject(faultfs.Fault{Op: faultfs.OpDatasync, Err: syscall.EIO})
		persist := func() error {
			a.applying.Lock()
			s, err := a.g.Snapshot()
			a.applying.Unlock()
			if err != nil {
				return err
			}
			defer s.Release()
			_, err = s.Persist()
			return err
		}
		if err := persist(); err == nil {
			t.Fatal("the flush did not fail")
		}
		a.fs.Heal()
		b.waitUntil("snapshots are taken again", func() bool { return persist() == nil })
		a.mustPublish(key, "three")
		b.checkReplicasEqual(key)
	})
}
