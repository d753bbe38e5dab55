package sim

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/copy/backup/backuptest"
	"felix.dev/felix/internal/format/mirrorstatus"
	"felix.dev/felix/internal/testkit"
)

// historyChange removes records from the source.
type historyChange struct {
	what string
	// prepare runs before the last writes of the old history.
	prepare        func() (apply func())
	newIncarnation bool
	reusesOffsets  bool
}

// rollBackSource is the only change that the standby must detect by comparing records.
func (m *mirrored) rollBackSource() {
	m.applyChange(historyChange{what: "roll back all volumes", prepare: m.prepareRollback, reusesOffsets: true})
}

func (m *mirrored) changeHistory() {
	changes := []historyChange{
		{what: "recreate the stream", prepare: m.prepareRecreation, newIncarnation: true},
		{what: "restore the stream", prepare: m.prepareRestore, newIncarnation: true},
		{what: "trim all records", prepare: func() func() { return m.trimAll }},
	}
	if m.spec.Durability == "Quorum" && len(m.primary.brokers) == m.replicas {
		changes = append(changes, historyChange{what: "recover from a stale survivor", prepare: m.prepareRecovery})
	}
	if m.spec.Compaction.Enabled {
		changes = append(changes, historyChange{what: "remove the tombstones", prepare: func() func() { return m.removeTombstones }})
	}
	m.applyChange(pick(m.run, changes...))
}

// applyChange requires the mirror to stop with its records intact, unless the standby is also a prefix of the new history.
func (m *mirrored) applyChange(change historyChange) {
	standby, apply := m.primary.other, change.prepare()
	m.keyless = change.reusesOffsets // only a record that both sites retain can reveal a rollback
	m.startClients(m.primary)
	m.pause(pick(m.run, time.Millisecond, 2*time.Second, 2*time.Second, 3*time.Second))
	m.setLink(pick(m.run, linkUp, linkDown, linkDown, linkDown))
	m.pause(2 * time.Second)
	m.clients.stop()
	old, before := m.history, m.readSite(standby)

	m.primary.logf("%s", change.what)
	apply()
	m.branch(m.readSite(m.primary), change.reusesOffsets)
	m.writeUnobserved()
	if change.reusesOffsets && m.link.is(linkDown) && logEnd(m.history.shards[0].log) <= before[0].end {
		m.writeUnobserved() // a shorter log would reveal the rollback without a comparison
	}
	m.keyless = false
	m.setLink(linkUp)
	var status mirrorstatus.Stream
	m.within(syncLimit, "the mirror stops or catches up", func(ctx context.Context) error {
		report, err := m.mirrorTo(standby, nil).Status(ctx)
		if err != nil {
			return err
		}
		if status = report.Streams[0]; status.State == mirrorstatus.Stopped {
			return nil
		}
		if change.newIncarnation {
			return fmt.Errorf("status: got %+v, want %s", status, mirrorstatus.Stopped)
		}
		if err := m.compareSites(ctx); err != nil {
			return err
		}
		return m.history.checkWhole(m.readSite(standby))
	})
	if standby.logf("status: %+v", status); status.State != mirrorstatus.Stopped {
		return
	}
	for shard, r := range m.readSite(standby) {
		r.end = max(r.end, before[shard].end)
		if err := old.shards[shard].checkStored(r); err != nil && (change.newIncarnation || m.history.shards[shard].checkStored(r) != nil) {
			m.t.Fatalf("the stopped standby is a prefix of neither history: %v", err)
		}
	}
	if err := m.mirrorTo(standby, nil).Promote(m.t.Context(), m.spec.Name); err == nil || m.primary.awaitStream().Mirror.Standby {
		m.t.Fatalf("promote a stopped standby: got error %v, want a rejection that leaves the source writable", err)
	}
	m.resync()
}

func (m *mirrored) deleteStream() {
	testkit.Must(m.t, m.primary.brokers[0].Admin().DeleteStream(m.t.Context(), m.spec.Name))
	m.pause(pick(m.run, time.Millisecond, 6*time.Second))
}

func (m *mirrored) prepareRecreation() func() {
	return func() {
		m.deleteStream()
		m.createStream()
	}
}

func (m *mirrored) prepareRestore() func() {
	dir, a := m.t.TempDir(), m.primary.brokers[0].Admin()
	testkit.Must(m.t, backuptest.Create(m.t.Context(), dir, a, m.spec.Name))
	return func() {
		m.deleteStream()
		testkit.Must(m.t, backuptest.Restore(m.t.Context(), dir, a, time.Time{}))
	}
}

// snapshotVolumes returns a function that kills the site's brokers and returns their volumes to the present state.
func (s *site) snapshotVolumes() (restore func()) {
	var volumes []*faultfs.FS
	for _, n := range s.brokers {
		volumes = append(volumes, n.SnapshotVolume())
	}
	return func() {
		clear(s.snapshots)
		for i, n := range s.brokers {
			n.RestoreVolume(volumes[i])
		}
	}
}

func (s *site) launch() {
	for _, n := range s.brokers {
		n.Launch()
	}
	s.awaitSync()
}

func (m *mirrored) prepareRollback() func() {
	restore := m.primary.snapshotVolumes()
	return func() {
		restore()
		m.primary.launch()
	}
}

func (m *mirrored) prepareRecovery() func() {
	s := m.primary
	restore := s.snapshotVolumes()
	return func() { s.recoverFrom(restore) }
}

// recoverFrom runs a forced recovery after the given function has killed all brokers.
func (s *site) recoverFrom(fail func()) {
	survivor := s.brokers[0]
	request := &broker.Recovery{Cluster: s.status().Cluster, Survivor: survivor.Name}
	fail()
	survivor.Config.Cluster.Recover = request
	survivor.Start()
	survivor.Config.Cluster.Recover = nil
	for _, n := range s.brokers[1:] {
		n.ReplaceVolume()
		n.Launch()
	}
	s.awaitSync()
}

// recoverStandby runs a forced recovery of the standby's cluster, after which the mirror must continue.
func (m *mirrored) recoverStandby() {
	if s := m.primary.other; m.spec.Durability == "Quorum" && len(s.brokers) == s.replicas {
		restore := s.snapshotVolumes()
		m.writeFor(2 * time.Second)
		s.logf("recover from a stale survivor")
		s.recoverFrom(restore)
	}
}

func (m *mirrored) trimAll() {
	for shard := range m.spec.Shards {
		h := &m.history.shards[shard]
		h.trimmed = max(h.trimmed, logEnd(h.log))
		_, err := m.primary.client.Trim(m.t.Context(), clientName(tableStream), client.Trim{Shard: shard, Before: h.trimmed})
		testkit.Must(m.t, err)
	}
}

func (m *mirrored) removeTombstones() {
	set := func(c admin.Compaction) {
		change := admin.StreamChange{Compaction: &c, If: admin.StreamCondition{Compaction: new(m.primary.awaitStream().Spec.Compaction)}}
		_, err := m.primary.brokers[0].Admin().UpdateStream(m.t.Context(), m.spec.Name, change)
		testkit.Must(m.t, err)
	}
	for i := range m.history.shards {
		m.history.shards[i].purges = true
	}
	short := m.spec.Compaction
	short.TombstoneLifetime = admin.Duration(shortTombstones)
	set(short)
	time.Sleep(8 * shortTombstones) // a mirror's last read delays the removal by 10s
	set(m.spec.Compaction)
}
