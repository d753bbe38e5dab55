package replica

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

// increment counts its executions and appends the count, so a repeated or skipped command shows.
var increment = shardstate.Register(200, func(tx *shardstate.Tx, data []byte) (any, error) {
	e, _ := tx.Get(shardstate.TableCounters, "n")
	tx.Put(shardstate.TableCounters, "n", nil, e.Version+1)
	if len(data) > 0 {
		tx.Append(fmt.Append(nil, e.Version+1))
	}
	return e.Version + 1, nil
})

func (k *node) increment(key ShardKey, record bool) any {
	k.b.t.Helper()
	c := shardstate.Command{Machine: increment, Appends: record}
	if record {
		c.Data = []byte{1}
	}
	n, err := k.shard(key).Execute(k.b.t.Context(), c)
	testkit.Must(k.b.t, err)
	return n
}

func (k *node) corruptState(key ShardKey) {
	testkit.Must(k.b.t, vfs.WriteFileAtomic(k.fs, filepath.Join(shardPath(key), "state", "snapshot"), []byte("corrupt"), 0o600))
}

func TestStateConvergesAfterCrashesInstallsAndRepairs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		rng := testkit.Rand(t)
		b := newFixture(t, 3, nil)
		leader := 0
		a := b.lead(leader)
		key, count := b.openShard(a, 0, Opening{}), uint64(0)
		write := func() {
			for range rng.IntN(4) {
				if rng.IntN(3) == 0 {
					a.mustPublish(key, "plain")
				} else if count++; a.increment(key, rng.IntN(2) == 0) != count {
					t.Fatalf("command %d returned another count", count)
				}
			}
		}
		for range testkit.Cases(300, 1000) {
			write()
			b.settle()
			f := b.nodes[(leader+1+rng.IntN(2))%3]
			f.pause(true)
			write()
			switch rng.IntN(5) {
			case 0:
				f.snapshot()
			case 1: // the leader is beyond its manifest
				a.snapshot()
				write()
				testkit.Must(t, f.install(a))
			case 2:
				if f.snapshot(); f.shard(key).Tables().Revision() > 0 {
					f.stop()
					f.corruptState(key)
					f.open()
				}
			case 3:
				f.fs.Inject(faultfs.Fault{Op: faultfs.OpWrite, Err: syscall.ENOSPC})
				f.pause(false)
				b.settle()
				f.fs.Heal()
			}
			if rng.IntN(2) == 0 {
				image := f.fs.CrashImage(faultfs.Random, rng.Uint64())
				f.stop()
				f.fs = image
				f.open()
			}
			f.pause(false)
			b.waitUntil("the repair ends", func() bool { return f.g.Status().Repairing == 0 })
			b.checkReplicasEqual(key) // also leaves state files that are ahead of the manifests
			if e, _ := f.shard(key).Tables().Get(shardstate.TableCounters, "n"); e.Version != count {
				t.Fatalf("%s counted %d of %d commands", f.name, e.Version, count)
			}
			leader = rng.IntN(3)
			a = b.lead(leader)
		}
	})
}

func TestInstallOfAShardThatWasDroppedMeanwhile(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		a, f := b.lead(0), b.nodes[1]
		f.pause(true)
		key := b.openShard(a, 0, Opening{})
		a.increment(key, true)
		a.snapshot()
		a.increment(key, true)
		testkit.Must(t, a.g.Drop(t.Context(), key))
		testkit.Must(t, f.install(a))
		f.pause(false)
		for _, k := range b.nodes {
			b.waitUntil("the files are removed", func() bool { _, err := k.fs.Stat(shardPath(key)); return err != nil })
		}
	})
}

func TestTrimAppliesOnEveryReplica(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{})
		a.mustPublish(key, "a", "b")
		a = b.lead(1)
		_, err := a.shard(key).Trim(t.Context(), stream.Trim{Before: 1, Expected: 2})
		if e, ok := errors.AsType[*stream.OffsetMismatchError](err); !ok || e.Tail != 3 {
			t.Fatalf("the generation-start record must count: %v", err)
		}
		_, err = a.shard(key).Trim(t.Context(), stream.Trim{Before: 1, Expected: 3})
		testkit.Must(t, err)
		for _, k := range b.nodes {
			b.waitUntil("the log is trimmed", func() bool { return k.g.find(key).log.Oldest() == 1 })
		}
		b.checkReplicasEqual(key)
	})
}

func TestDeposedLeaderServesNoStaleState(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := newTestCluster(t, 3, "", nil)
		key := r.open(0, Opening{})
		commit := func(except *host, value string) (by *host, s *stream.Shard) {
			r.waitUntil("a commit that can be read", func() bool {
				for _, by = range r.hosts {
					if s, _ = by.g.Load().Shard(key); s == nil || by == except {
						continue
					}
					if _, err := s.Commit(t.Context(), stream.Commit{Changes: []stream.StateChange{{Key: value, Value: []byte(value)}}}); err == nil {
						v, err := s.StateGet(t.Context(), "old")
						return err == nil && string(v.Value) == "old"
					}
				}
				return false
			})
			return by, s
		}
		old, s := commit(nil, "old")
		r.nw.Isolate(old.name)
		if v, err := s.StateGet(t.Context(), "new"); !errors.Is(err, stream.ErrNotLeader) {
			t.Errorf("an isolated leader returned %+v, %v", v, err)
		}
		commit(old, "new")
	})
}

func TestGoldenStateFormats(t *testing.T) {
	c := shardstate.Command{Machine: shardstate.MachineCommit, Appends: true, Data: []byte("data")}
	golden(t, "batch-command", appendItem(appendBatchHeader(nil, 1, 1), 3, &stream.Publish{Command: &c, Records: wire.Records{Bytes: c.Data}}, false))
	m := goldenManifest()
	m.shards[0].revision, m.shards[0].applied = 11, 12
	b, err := m.encode()
	testkit.Must(t, err)
	golden(t, "manifest-state", b)
	golden(t, "checkpoint", new(m.shards[0].checkpoint(nil)).snapshot().Position)

	c.Machine = 255
	if _, _, err := readItem(newReader(appendItem(nil, 3, &stream.Publish{Command: &c}, false))); !errors.Is(err, errBadEntry) {
		t.Errorf("command for an unknown machine: %v", err)
	}
}

func FuzzCheckpoint(f *testing.F) {
	f.Add(new(goldenManifest().shards[0].checkpoint(nil)).snapshot().Position)
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := checkpointOf(shardstate.Snapshot{Position: b}); err == nil && !bytes.Equal(c.snapshot().Position[1:], b[1:]) {
			t.Fatalf("%x does not survive encoding", b)
		}
	})
}

func TestStateDigestFindsDifferencesAndCorruption(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 2, nil)
		a, f := b.lead(0), b.nodes[1]
		key := b.openShard(a, 0, Opening{})
		compare := func(want bool) {
			t.Helper()
			x, xErr := a.g.StateDigest(key)
			y, yErr := f.g.StateDigest(key)
			if equal, ok := x.Compare(y); equal != want || !ok || xErr != nil || yErr != nil {
				t.Errorf("%+v, %v and %+v, %v: equal %v, comparable %v", x, xErr, y, yErr, equal, ok)
			}
		}
		a.increment(key, false)
		b.settle()
		f.pause(true)
		a.increment(key, false)
		f.snapshot()
		f.corruptState(key)
		if _, err := f.g.StateDigest(key); !errors.Is(err, shardstate.ErrCorrupt) {
			t.Errorf("with a corrupt file: %v", err)
		}
		compare(true) // the file was rewritten, and lag is no difference

		c, err := f.g.find(key).checkpoint()
		batch := c.Tables.Begin()
		batch.Load(shardstate.Change{Key: "extra"})
		c.Tables = batch.Finish()
		testkit.Must(t, errors.Join(err, f.g.find(key).restoreCheckpoint(c)))
		compare(false)
	})
}
