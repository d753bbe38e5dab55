package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const volumeRecords = 30

// volumeEnv is a cluster in which broker z owns the Durable stream s.
type volumeEnv struct {
	t    *testing.T
	c    *simcluster.Cluster
	a, z *simcluster.Node

	mu  sync.Mutex
	log strings.Builder // the log of z
}

func withVolumeEnv(t *testing.T, test func(*testing.T, *volumeEnv)) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		e := &volumeEnv{t: t, c: c, a: c.Node("a"), z: c.Node("z")}
		e.z.Config.Log = slog.New(slog.NewTextHandler(e, nil))
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("log of z:\n%s", e.logged())
			}
		})
		e.createOnZ(admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable"})
		brokertest.PublishNumbers(t, e.a.Client(), "s", 0, volumeRecords)
		test(t, e)
	})
}

func (e *volumeEnv) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.Write(p)
}

func (e *volumeEnv) logged() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.String()
}

func (e *volumeEnv) wantLogged(text string) {
	e.t.Helper()
	if !strings.Contains(e.logged(), text) {
		e.t.Errorf("log of z: got no line with %q", text)
	}
}

func (e *volumeEnv) cluster() *cluster.Cluster { return parts.Of(e.a.Broker()).Cluster }

func (e *volumeEnv) entry(stream string) *catalog.Entry {
	return e.cluster().State().Lookup(brokertest.Named(stream).CatalogName())
}

func (e *volumeEnv) createOnZ(spec admin.StreamSpec) {
	e.t.Helper()
	brokertest.CreateStream(e.t, e.a, spec)
	name := spec.CatalogName()
	testkit.Eventually(e.t, "the shard is pinned to z", func() bool {
		return e.cluster().PinShard(e.t.Context(), name, 0, "z", false) == nil && e.cluster().State().Lookup(name).Places[0].Owner == "z"
	})
}

// startOn cuts the power of z and starts it on the given volume, or on an empty one if that is nil. It returns the
// previous volume, which has lost all unsynced writes.
func (e *volumeEnv) startOn(volume *faultfs.FS) (previous *faultfs.FS) {
	e.t.Helper()
	previous = e.swap(volume)
	e.z.Start()
	e.c.AwaitInSync()
	return previous
}

func (e *volumeEnv) swap(volume *faultfs.FS) (previous *faultfs.FS) {
	previous = e.z.Disk().CrashImage(faultfs.Drop, 1)
	if volume == nil {
		e.z.ReplaceVolume()
	} else {
		e.z.RestoreVolume(volume)
	}
	return previous
}

func (e *volumeEnv) wantLost(stream string, want bool) {
	e.t.Helper()
	if got := e.cluster().State().ShardLost(e.entry(stream), 0); got != want {
		e.t.Fatalf("stream %s: got lost = %t, want %t", stream, got, want)
	}
}

// wantServed checks that a stream has the records of PublishNumbers, and continues at the next offset.
func (e *volumeEnv) wantServed(stream string, records int) {
	e.t.Helper()
	e.wantLost(stream, false)
	c := e.a.Client()
	brokertest.PublishNumbers(e.t, c, stream, records, 1)
	brokertest.ReadNumbers(e.t, c, stream, client.Earliest(), 0, records+1)
}

func TestDurableShardsReturnAfterAMissingMount(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		ctx, c := t.Context(), e.a.Client()
		e.createOnZ(brokertest.CacheSpec("c", "Durable", 1))
		e.createOnZ(admin.StreamSpec{Name: brokertest.Named("recreated"), Durability: "Durable"})
		brokertest.CreateStream(t, e.a, admin.StreamSpec{Name: brokertest.Named("q"), Durability: "Quorum"})
		brokertest.PublishNumbers(t, c, "recreated", 0, 3)
		deliveries := brokertest.PollFor(t, c.Group(brokertest.StreamOf("s"), "workers"), 0, 1)
		for _, d := range deliveries {
			testkit.Must(t, c.Group(brokertest.StreamOf("s"), "workers").Ack(ctx, d))
		}
		// With alternating writers, the last records and values are durable only in the write-ahead log.
		var version uint64
		for i := range 5 {
			brokertest.PublishNumbers(t, c, "s", volumeRecords+i, 1)
			version = brokertest.PutKey(t, c.Cache("default", "c"), "key", fmt.Sprint(i))
		}
		old := parts.Of(e.z.Broker()).Self.Instance

		intact := e.startOn(nil)
		e.wantLost("s", true)
		e.wantLogged("replaced the previous one")
		e.wantLogged("are on an earlier data directory")
		testkit.Must(t, e.a.Broker().Admin().DeleteStream(ctx, brokertest.Named("recreated")))
		brokertest.CreateStream(t, e.a, admin.StreamSpec{Name: brokertest.Named("recreated"), Durability: "Quorum"})
		_, err := c.Publish(ctx, brokertest.StreamOf("q"), client.Message{Payload: []byte("in between")})
		testkit.Must(t, err)

		e.startOn(intact)
		e.wantServed("s", volumeRecords+5)
		c = e.a.Client()
		brokertest.ExpectKey(t, c.Cache("default", "c"), "key", "4", version)
		brokertest.PollFor(t, c.Group(brokertest.StreamOf("s"), "workers"), 2, 3)
		if !e.entry("s").Places[0].Pinned {
			t.Error("stream s: got no pin, want the pin that it had")
		}
		if now := parts.Of(e.z.Broker()).Self.Instance; now == old || !e.cluster().State().WasRemoved("z", old) {
			t.Errorf("instance of z: got %s, want a new one and %s removed", now, old)
		}
		for stream, want := range map[string]int{"q": 1, "recreated": 0} {
			if got := brokertest.CountRecords(ctx, t, e.z, stream, 0); got != want {
				t.Errorf("count the records of %s: got %d, want %d", stream, got, want)
			}
		}
		if kept := brokertest.Glob(e.z, "removed/*/streams/*/*/recreated/*/0/*.log"); len(kept) == 0 {
			t.Error("quarantined segments of the deleted stream: got none, want them retained")
		}

		testkit.Must(t, e.a.Admin().DeleteQuarantined(ctx, "z", ""))
		e.z.PowerOff()
		e.z.Start()
		e.wantServed("s", volumeRecords+6)
	})
}

func TestEmptyBrokerThatCannotJoinWarnsOfAMissingMount(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		for _, n := range e.c.Nodes() {
			if n != e.a && n != e.z {
				n.Kill()
			}
		}
		e.swap(nil)
		e.z.Launch()
		time.Sleep(time.Minute)
		e.wantLogged("level=WARN msg=\"failed to join the cluster with a new data directory")
		e.z.Kill()
	})
}

func TestShardsOfBothDirectoriesReturn(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		intact := e.startOn(nil)
		e.createOnZ(admin.StreamSpec{Name: brokertest.Named("later"), Durability: "Durable"})
		brokertest.PublishNumbers(t, e.a.Client(), "later", 0, 3)
		instance := parts.Of(e.z.Broker()).Self.Instance
		interim := e.swap(intact)

		err := e.z.TryStart(testkit.Timeout)
		for _, want := range []string{"do not delete", "default/s", "default/later", path.Join(simcluster.DataDir, "removed", instance)} {
			if !errors.Is(err, cluster.ErrRemoved) || !strings.Contains(err.Error(), want) {
				t.Fatalf("start on the intact directory: got %v, want %v with %q", err, cluster.ErrRemoved, want)
			}
		}
		e.wantLost("later", false)

		e.z.CopyToQuarantine(interim, instance)
		e.z.Start()
		e.wantServed("s", volumeRecords)
		e.wantServed("later", 3)
	})
}

func TestShardsReturnFromACopyOfTheOldDirectory(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		intact := e.startOn(nil)
		e.z.Stop()
		e.z.CopyToQuarantine(intact, "old")
		e.z.CopyToQuarantine(intact, "older")
		e.z.Start()
		e.wantLost("s", true)
		if err := e.a.Admin().DeleteQuarantined(t.Context(), "z", ""); err == nil || !strings.Contains(err.Error(), "several directories have it") {
			t.Fatalf("delete the quarantine: got %v, want an error that names the cause", err)
		}

		e.z.Stop()
		testkit.Must(t, vfs.RemoveAll(e.z.Disk(), path.Join(simcluster.DataDir, "removed/older")))
		testkit.Must(t, vfs.WriteFileAtomic(e.z.Disk(), path.Join(simcluster.DataDir, "removed/old", cluster.BookName), []byte("corrupt"), 0o600))
		e.z.Start()
		e.wantServed("s", volumeRecords)
	})
}

func TestCorruptQuarantinedLogIsReportedAndCanBeSkipped(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		e.z.Stop() // the segments then have every record
		intact := e.startOn(nil)
		e.z.Stop()
		e.z.CopyToQuarantine(intact, "old")
		files := brokertest.Glob(e.z, "removed/old/wal/*.wal")
		if len(files) == 0 {
			t.Fatal("files of the quarantined write-ahead log: got none, want at least one")
		}
		data, err := vfs.ReadFile(e.z.Disk(), files[0])
		testkit.Must(t, err)
		data[10] ^= 1 // in the file's header
		testkit.Must(t, vfs.WriteFileAtomic(e.z.Disk(), files[0], data, 0o600))

		e.z.Start()
		e.wantLost("s", true)
		e.wantLogged("a lost shard cannot return to service")
		remedy := "move the files of " + path.Dir(files[0]) + " elsewhere"
		e.wantLogged(remedy)
		err = e.a.Admin().DeleteQuarantined(t.Context(), "z", "")
		if refused, ok := errors.AsType[*admin.Error](err); !ok || refused.Retry != admin.RetryFatal || !strings.Contains(refused.Message, remedy) {
			t.Errorf("delete the quarantine: got %v, want a fatal error with %q", err, remedy)
		}

		e.z.Stop()
		for _, name := range files {
			testkit.Must(t, e.z.Disk().Remove(name))
		}
		e.z.Start()
		e.wantServed("s", volumeRecords)
	})
}

func TestReturnResumesAfterAPowerLoss(t *testing.T) {
	t.Parallel()
	inQuarantine := func(name string) bool { return strings.Contains(name, "/removed/") }
	inStream := func(name string) bool { return strings.Contains(name, "/default/s/") }
	steps := map[string]struct {
		op    faultfs.Op
		match func(string) bool
	}{
		"quarantine":    {faultfs.OpRename, func(name string) bool { return inQuarantine(name) && path.Base(name) == "wal" }},
		"marker":        {faultfs.OpRename, func(name string) bool { return inQuarantine(name) && path.Base(name) == "HANDED" }},
		"rename":        {faultfs.OpRename, func(name string) bool { return !inQuarantine(name) && inStream(name) }},
		"first sync":    {faultfs.OpSyncDir, func(name string) bool { return !inQuarantine(name) && inStream(name) }},
		"catalog":       {faultfs.OpRemove, func(name string) bool { return inQuarantine(name) && strings.Contains(name, "/inventory/") }},
		"first opening": {faultfs.OpRename, func(name string) bool { return path.Base(name) == "received.tmp" }},
	}
	for name, step := range steps {
		t.Run("before the "+name, func(t *testing.T) {
			if name != "catalog" {
				testkit.Long(t)
			}
			withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
				e.swap(e.startOn(nil))
				entered, release := e.z.Disk().Hold(step.op, step.match)
				e.z.Spawn()
				select {
				case <-entered:
				case <-time.After(testkit.Timeout):
					t.Fatal("the broker did not reach the step")
				}
				e.z.PowerOff()
				release()
				e.z.Start()
				e.wantServed("s", volumeRecords)
			})
		})
	}
}

// The drain had begun to move the shard, and the new instance inherits the drain.
func TestShardOfADrainingBrokerReturnsAfterAnUndrain(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		ctx, s := t.Context(), e.entry("s")
		intact := e.swap(nil)
		move := catalog.MoveShard{Name: s.Spec.Name, Incarnation: s.Incarnation, Epoch: s.Places[0].Epoch, To: "b"}
		r, err := e.cluster().Propose(ctx, catalog.BeginMove{MoveShard: move})
		testkit.Must(t, errors.Join(err, r.Err, e.cluster().SetDraining(ctx, "z", true)))
		e.z.Start()
		e.swap(intact)
		e.z.Start()
		e.wantLost("s", true)
		e.wantLogged("felix cluster undrain z")
		if err := e.a.Admin().DeleteQuarantined(ctx, "z", ""); err == nil || !strings.Contains(err.Error(), "has the only copy") {
			t.Errorf("delete the quarantine: got %v, want an error that names the only copy", err)
		}

		testkit.Must(t, e.cluster().SetDraining(ctx, "z", false))
		testkit.Eventually(t, "the shard returns", func() bool { return !e.cluster().State().ShardLost(e.entry("s"), 0) })
		e.wantServed("s", volumeRecords)
	})
}

func TestShardThatMissedAddedShardsStaysQuarantined(t *testing.T) {
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		intact := e.startOn(nil)
		_, err := e.a.Broker().Admin().UpdateStream(t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		e.z.Config.Cluster.Rejoin = true
		e.startOn(intact)
		e.wantLost("s", true)
		e.wantLogged("shards were added while it was lost")
		kept := brokertest.Glob(e.z, "removed/*/streams/*/*/s/*/0/*")
		if !slices.ContainsFunc(kept, func(name string) bool { return strings.HasSuffix(name, ".log") }) {
			t.Errorf("quarantined files of the shard: got %q, want a segment", kept)
		}
	})
}

func TestEmptyShardReturnsWithTheSealThatItMissed(t *testing.T) {
	testkit.Long(t)
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		name := brokertest.Named("empty")
		e.createOnZ(admin.StreamSpec{Name: name, Durability: "Durable"})
		brokertest.WantEnd(t, e.z.Client(), brokertest.StreamOf("empty"), 0, 0)
		e.z.Stop()
		intact := e.startOn(nil)
		_, err := e.a.Broker().Admin().UpdateStream(t.Context(), name, admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		e.z.Config.Cluster.Rejoin = true
		e.startOn(intact)
		e.wantLost("empty", false)
		if got := parts.Of(e.z.Broker()).Streams.Get(name.CatalogName()).Status(0).Shard.SealedEpoch(); got != 1 {
			t.Errorf("sealed epoch: got %d, want 1", got)
		}
	})
}

func TestShardReturnsAfterAForcedRemoval(t *testing.T) {
	testkit.Long(t)
	withVolumeEnv(t, func(t *testing.T, e *volumeEnv) {
		e.z.Stop()
		testkit.Must(t, e.cluster().SetDraining(t.Context(), "z", true))
		testkit.Eventually(t, "z is removed", func() bool { return e.cluster().Remove(t.Context(), "z", true) == nil })
		e.wantLost("s", true)
		if err := e.z.TryStart(testkit.Timeout); !errors.Is(err, cluster.ErrRemoved) || !strings.Contains(err.Error(), "only copy of shards of") {
			t.Fatalf("start after the removal: got %v, want an error that names the only copy", err)
		}
		e.z.Config.Cluster.Rejoin = true
		e.z.Start()
		e.wantServed("s", volumeRecords)
	})
}
