package cluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/statelog"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestForcedRecoveryOnAFullDisk(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		m := brokertest.StartSurvivor(t, brokertest.SmallFiles)
		m.Stop()
		reserve, err := m.Disk().OpenFile(filepath.Join(simcluster.DataDir, datadir.ReserveFile), os.O_RDWR, 0)
		testkit.Must(t, err)
		testkit.Must(t, errors.Join(reserve.Truncate(brokertest.SmallReserve/2-1), reserve.Close()))
		m.Disk().SetFree(0)
		brokertest.AwaitRecovered(t, m.Start())
		if !parts.Of(m.Broker()).Reserve.Full() {
			t.Error("the disk is not full")
		}
	})
}

func TestForcedRecoveryOfASealedShardReusesNoOffsets(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		m := brokertest.StartSurvivor(t)
		lookup := func() *catalog.Entry {
			return parts.Of(m.Broker()).Cluster.State().Lookup(catalog.Name(brokertest.Named("quorum")))
		}
		e := lookup()
		_, err := parts.Of(m.Broker()).Replicas.Replica(e.Places[0].Group).Seal(t.Context(), replica.ShardKey{Incarnation: e.Incarnation})
		testkit.Must(t, err)
		m.Stop()
		m.Start()
		testkit.Eventually(t, "the deletion finishes", func() bool { return lookup() == nil })
		_, _, err = m.Broker().Admin().CreateStream(t.Context(), admin.StreamSpec{Name: brokertest.Named("quorum"), Durability: "Quorum"}, "")
		testkit.Must(t, err)
		if first := lookup().FirstOffsets[0]; first < seglog.MinGapEnd {
			t.Errorf("the recreated stream starts at offset %d", first)
		}
	})
}

// markDiverged leaves every replica as if its broker had stopped just after detecting a divergence.
func markDiverged(t *testing.T, m *simcluster.Node) {
	t.Helper()
	groups := brokertest.Glob(m, datadir.RaftDir, "g*")
	if len(groups) == 0 {
		t.Fatal("found no groups")
	}
	for _, dir := range groups {
		record := `{"version":1,"rebuild_to":1000,"group":` + filepath.Base(dir)[1:] + `}`
		testkit.Must(t, vfs.WriteFileAtomic(m.Disk(), filepath.Join(dir, "diverged.json"), []byte(record), 0o600))
	}
}

func TestForcedRecoveryCancelsPendingQuarantines(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		m := brokertest.StartSurvivor(t)
		m.Stop()
		markDiverged(t, m)
		brokertest.AwaitRecovered(t, m.Start())
		m.Stop()
		brokertest.AwaitRecovered(t, m.Start())
	})
}

const survivorPayload = "a record to corrupt"

// fillSurvivor commits two records to each stream of StartSurvivor, and includes them in a Raft snapshot.
func fillSurvivor(t *testing.T, m *simcluster.Node) {
	t.Helper()
	for _, name := range []string{"quorum", "durable", "quorum", "durable"} {
		_, err := m.Client().Commit(t.Context(), brokertest.StreamOf(name), client.Commit{EntityKey: []byte("key"), Event: []byte(survivorPayload)})
		testkit.Must(t, err)
	}
	g, _ := parts.Of(m.Broker()).Cluster.Group(parts.Of(m.Broker()).Cluster.State().Lookup(catalog.Name(brokertest.Named("quorum"))).Places[0].Group)
	testkit.Must(t, g.Snapshot(t.Context()))
}

func firstSegment(t *testing.T, m *simcluster.Node, stream string) string {
	t.Helper()
	segments := brokertest.Glob(m, "streams/*/*", stream, "*/0/*.log")
	if len(segments) == 0 {
		t.Fatalf("stream %s has no segments", stream)
	}
	return segments[0]
}

// editSegment passes a stream's first segment to edit, with the position of survivorPayload.
func editSegment(t *testing.T, m *simcluster.Node, stream string, edit func(data []byte, payload int) []byte) error {
	t.Helper()
	path := firstSegment(t, m, stream)
	data, err := vfs.ReadFile(m.Disk(), path)
	testkit.Must(t, err)
	return vfs.WriteFileAtomic(m.Disk(), path, edit(data, bytes.Index(data, []byte(survivorPayload))), 0o600)
}

func flipPayload(t *testing.T, m *simcluster.Node, stream string) error {
	t.Helper()
	return editSegment(t, m, stream, func(data []byte, payload int) []byte {
		data[payload] ^= 1
		return data
	})
}

func TestForcedRecoveryAfterAStreamInTheSnapshotWasDeleted(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		m := brokertest.StartSurvivor(t, func(cfg *broker.Config) { cfg.Cluster.Groups = 1 })
		_, _, err := m.Broker().Admin().CreateStream(t.Context(), admin.StreamSpec{Name: brokertest.Named("deleted"), Durability: "Quorum"}, "")
		testkit.Must(t, err)
		testkit.Eventually(t, "a publish succeeds", func() bool { return brokertest.PublishOnce(m.Broker(), "deleted") == nil })
		fillSurvivor(t, m)
		testkit.Must(t, brokertest.PublishOnce(m.Broker(), "deleted"))
		testkit.Must(t, m.Broker().Admin().DeleteStream(t.Context(), brokertest.Named("deleted")))
		testkit.Eventually(t, "the log is removed", func() bool { return len(brokertest.Glob(m, "streams/*/*/deleted/*/0")) == 0 })
		m.Kill()
		brokertest.AwaitRecovered(t, m.Start())
	})
}

func TestForcedRecoveryRejectsAnUnusableSurvivor(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, damage := range map[string]func(t *testing.T, m *simcluster.Node) error{
		"corrupt Raft state": func(_ *testing.T, m *simcluster.Node) error {
			return m.Disk().Remove(filepath.Join(simcluster.DataDir, datadir.RaftDir, "g1", "stable.bolt"))
		},
		"corrupt Quorum shard": func(t *testing.T, m *simcluster.Node) error {
			t.Helper()
			return flipPayload(t, m, "quorum")
		},
		"missing Quorum shard": func(t *testing.T, m *simcluster.Node) error {
			t.Helper()
			return m.Disk().Remove(firstSegment(t, m, "quorum"))
		},
		"truncated Quorum shard": func(t *testing.T, m *simcluster.Node) error {
			t.Helper()
			return editSegment(t, m, "quorum", func(data []byte, payload int) []byte { return data[:payload] })
		},
		"missing shard state": func(_ *testing.T, m *simcluster.Node) error {
			return vfs.RemoveAll(m.Disk(), brokertest.Glob(m, "streams/*/*/quorum/*/0", statelog.DirName)[0])
		},
		"quarantined catalog": func(t *testing.T, m *simcluster.Node) error {
			t.Helper()
			markDiverged(t, m)
			return m.Disk().MkdirAll(filepath.Join(simcluster.DataDir, "diverged", "g0-00010101T000000.000Z"), 0o700)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				m := brokertest.StartSurvivor(t)
				fillSurvivor(t, m)
				m.Stop()
				testkit.Must(t, damage(t, m))
				if err := m.TryStart(testkit.Timeout); !errors.Is(err, cluster.ErrRefused) {
					t.Errorf("start: %v", err)
				}
				cfg := m.Config
				cfg.Volume = m.Disk()
				if err := broker.CheckSurvivor(cfg); strings.Contains(name, "shard") && !errors.Is(err, cluster.ErrRefused) {
					t.Errorf("dry run: %v", err)
				}
				if plan, err := broker.PlanRecovery(cfg); err != nil || plan.InProgress || plan.Cluster != m.Config.Cluster.Recover.Cluster {
					t.Errorf("the recovery has begun and would fence the other brokers: %+v, %v", plan, err)
				}
			})
		})
	}
}

func TestFailedRecoveryLeavesTheOtherSurvivorUsable(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		good, bad := brokertest.AddMember(c, "a").Start(), brokertest.AddMember(c, "b").Start()
		lost := brokertest.AddMember(c, "z").Start()
		c.AwaitInSync()
		brokertest.CreateStream(t, good, admin.StreamSpec{Name: brokertest.Named("quorum"), Durability: "Quorum"})
		testkit.Eventually(t, "a publish succeeds", func() bool { return brokertest.PublishOnce(good.Broker(), "quorum") == nil })
		for _, n := range []*simcluster.Node{good, bad} {
			testkit.Eventually(t, n.Name+" has the record", func() bool {
				s := parts.Of(n.Broker()).Streams.Get(catalog.Name(brokertest.Named("quorum"))).Status(0).Shard
				return s != nil && s.Mark() > 0
			})
		}
		st := parts.Of(bad.Broker()).Cluster.State()
		cfg, err := parts.Of(bad.Broker()).Env.LogConfig(st.Lookup(catalog.Name(brokertest.Named("quorum"))), 0)
		testkit.Must(t, err)
		lost.Stop()
		good.Stop()
		bad.Stop()
		recoverFrom := func(survivor *simcluster.Node) {
			request := &broker.Recovery{Cluster: st.Cluster(), Survivor: survivor.Name}
			good.Config.Cluster.Recover, bad.Config.Cluster.Recover = request, request
		}

		// A replica that has fallen behind retention restarts its log at the leader's oldest offset.
		cfg.FS, cfg.Fsync = bad.Disk(), seglog.FsyncManual
		log, _, err := seglog.Open(cfg)
		testkit.Must(t, err)
		testkit.Must(t, errors.Join(log.Reset(1000), log.Close()))
		recoverFrom(bad)
		waiting := brokertest.StartInBackground(good)
		if err := bad.TryStart(testkit.Timeout); err == nil || !strings.Contains(err.Error(), "No other broker was fenced") {
			t.Errorf("recover from the incomplete replica: got %v, want a failure that offers another survivor", err)
		}
		if err := <-waiting; err == nil || errors.Is(err, cluster.ErrRemoved) {
			t.Fatalf("start the other member: got %v, want it to wait until the timeout", err)
		}

		recoverFrom(good)
		waiting = brokertest.StartInBackground(bad)
		events, _, err := good.Start().Client().Read(brokertest.Bounded(t), brokertest.StreamOf("quorum"), client.ReadConfig{})
		if err != nil || len(events) == 0 {
			t.Errorf("read after the second recovery: got %d records, %v, want the published record", len(events), err)
		}
		if err := <-waiting; !errors.Is(err, cluster.ErrRemoved) {
			t.Errorf("start the failed survivor: got %v, want it fenced", err)
		}
	})
}

func TestForcedRecoveryRejectsAShardWithoutItsOldestSegment(t *testing.T) {
	t.Parallel()
	for name, newestToo := range map[string]bool{"oldest": false, "oldest and newest": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				m := brokertest.StartSurvivor(t, brokertest.SmallFiles)
				segments := func() []string { return brokertest.Glob(m, "streams/*/*/quorum/*/0/*.log") }
				for c := m.Client(); len(segments()) < 3; {
					_, err := c.Publish(t.Context(), brokertest.StreamOf("quorum"), client.Message{Payload: make([]byte, 128<<10)})
					testkit.Must(t, err)
				}
				m.Stop()
				cfg, files := m.Config, segments()
				cfg.Volume = m.Disk()
				testkit.Must(t, broker.CheckSurvivor(cfg))
				testkit.Must(t, m.Disk().Remove(files[0]))
				if newestToo {
					testkit.Must(t, m.Disk().Remove(files[len(files)-1]))
				}
				if err := broker.CheckSurvivor(cfg); !errors.Is(err, cluster.ErrRefused) {
					t.Errorf("dry run: %v", err)
				}
				if err := m.TryStart(testkit.Timeout); !errors.Is(err, cluster.ErrRefused) {
					t.Errorf("start: %v", err)
				}
			})
		})
	}
}
