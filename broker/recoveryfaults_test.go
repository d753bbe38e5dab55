package broker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/datadir"
	"felix.dev/felix/broker/replica"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/testdisk"
)

// startSurvivor starts a cluster of one broker, with a record in each of the streams "quorum" and
// "durable". The broker's next start is a forced recovery.
func startSurvivor(t *testing.T, change ...func(*Config)) *memberBroker {
	t.Helper()
	m := newTestCluster(t).add("a", change...).start()
	for name, durability := range map[string]string{"quorum": "Quorum", "durable": "Durable"} {
		_, _, err := m.broker.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: named(name), Durability: durability}, "")
		testkit.Must(t, err)
		testkit.Eventually(t, "a publish succeeds", func() bool { return publishOnce(m.broker, name) == nil })
	}
	next := *m.cfg.Cluster
	next.Recover = &Recovery{Cluster: m.broker.member.cluster.State().Cluster(), Survivor: m.node}
	m.cfg.Cluster = &next
	return m
}

// awaitRecovered waits until both streams of startSurvivor have their records and an offset gap.
func awaitRecovered(t *testing.T, m *memberBroker) {
	t.Helper()
	for _, name := range []string{"quorum", "durable"} {
		testkit.Eventually(t, "records and a gap in "+name, func() bool {
			s := m.broker.streams.Get(catalog.Name(named(name))).Status(0).Shard
			return s != nil && s.Mark() >= seglog.MinGapEnd && s.Between(s.Oldest(), s.Mark()) > 0
		})
	}
}

func TestForcedRecoveryOnAFullDisk(t *testing.T) {
	t.Parallel()
	var disks []*testdisk.Disk
	m := startSurvivor(t, limitedDisk(&disks))
	m.stop()
	testkit.Must(t, os.Truncate(filepath.Join(m.cfg.DataDir, datadir.ReserveFile), smallReserve/2-1))
	disks[0].SetFree(0)
	awaitRecovered(t, m.start())
	if !m.broker.reserve.Full() {
		t.Error("the disk is not full")
	}
}

func TestForcedRecoveryOfASealedShardReusesNoOffsets(t *testing.T) {
	t.Parallel()
	m := startSurvivor(t)
	lookup := func() *catalog.Entry { return m.broker.member.cluster.State().Lookup(catalog.Name(named("quorum"))) }
	e := lookup()
	_, err := m.broker.member.replicas.Replica(e.Places[0].Group).Seal(t.Context(), replica.ShardKey{Incarnation: e.Incarnation})
	testkit.Must(t, err)
	m.stop()
	m.start()
	testkit.Eventually(t, "the deletion finishes", func() bool { return lookup() == nil })
	_, _, err = m.broker.Admin().CreateStream(t.Context(), admin.StreamSpec{Name: named("quorum"), Durability: "Quorum"}, "")
	testkit.Must(t, err)
	if first := lookup().FirstOffsets[0]; first < seglog.MinGapEnd {
		t.Errorf("the recreated stream starts at offset %d", first)
	}
}

// markDiverged leaves every replica as if its broker had stopped just after detecting a divergence.
func markDiverged(t *testing.T, dataDir string) {
	t.Helper()
	groups, err := filepath.Glob(filepath.Join(dataDir, datadir.RaftDir, "g*"))
	if len(groups) == 0 {
		t.Fatalf("found no groups: %v", err)
	}
	for _, dir := range groups {
		record := `{"version":1,"rebuild_to":1000,"group":` + filepath.Base(dir)[1:] + `}`
		testkit.Must(t, os.WriteFile(filepath.Join(dir, "diverged.json"), []byte(record), 0o600))
	}
}

func TestForcedRecoveryCancelsPendingQuarantines(t *testing.T) {
	t.Parallel()
	m := startSurvivor(t)
	m.stop()
	markDiverged(t, m.cfg.DataDir)
	awaitRecovered(t, m.start())
	m.stop()
	awaitRecovered(t, m.start())
}

func TestForcedRecoveryRejectsAnUnusableSurvivor(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(t *testing.T, dataDir string) error{
		"corrupt Raft state": func(_ *testing.T, dataDir string) error {
			return os.Remove(filepath.Join(dataDir, datadir.RaftDir, "g1", "stable.bolt"))
		},
		"quarantined catalog": func(t *testing.T, dataDir string) error {
			t.Helper()
			markDiverged(t, dataDir)
			return os.MkdirAll(filepath.Join(dataDir, "diverged", "g0-00010101T000000.000Z"), 0o700)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startSurvivor(t)
			m.stop()
			testkit.Must(t, damage(t, m.cfg.DataDir))
			ctx, cancel := context.WithTimeout(t.Context(), testWait)
			defer cancel()
			if _, err := Start(ctx, m.cfg); !errors.Is(err, cluster.ErrRefused) {
				t.Errorf("start: %v", err)
			}
			if plan, err := PlanRecovery(m.cfg); err != nil || plan.InProgress || plan.Cluster != m.cfg.Cluster.Recover.Cluster {
				t.Errorf("the recovery has begun and would fence the other brokers: %+v, %v", plan, err)
			}
		})
	}
}
