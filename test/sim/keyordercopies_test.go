package sim

import (
	"context"
	"fmt"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/copy/backup/backuptest"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// restore continues the run with a backup, on the same brokers or on a new standalone one.
func (k *keyOrder) restore() {
	dir, inPlace := k.t.TempDir(), k.oneIn(2)
	k.logf("back up, and restore (in place: %t)", inPlace)
	testkit.Must(k.t, backuptest.Create(k.t.Context(), dir, pick(k.run, k.brokers...).Admin(), k.spec.Name))
	k.writeAndLose(k.rand.IntN(2))
	k.shared.restoring.Store(true)
	if inPlace {
		testkit.Must(k.t, k.brokers[0].Admin().DeleteStream(k.t.Context(), k.spec.Name))
		k.pause(pick(k.run, time.Millisecond, 2*time.Second))
	} else {
		k.moveTo(k.connect(k.c.AddStandalone("restored", k.configure).Start()))
	}
	testkit.Must(k.t, backuptest.Restore(k.t.Context(), dir, k.brokers[0].Admin(), time.Time{}))
	k.restored = true
	k.awaitRelay()
	k.shared.note(sawRestore)
}

// promote continues the run on a standalone broker that has mirrored the stream.
func (k *keyOrder) promote() {
	standby, forced := k.connect(k.c.AddStandalone("standby", k.configure).Start()), k.oneIn(2)
	k.logf("mirror, and promote (forced: %t)", forced)
	m, process := &mirror.Mirror{Source: k.brokers[0].Admin(), Target: standby.Admin(), Log: k.c.Log.With("at", "mirror")}, k.newTasks()
	process.Go(func() {
		if err := m.Run(process.ctx); err != nil {
			k.t.Errorf("mirror: got %v, want it to keep running", err)
		}
	})
	k.awaitCopy(standby.Admin())
	k.openTable([]*server{standby}, 0).lags = true
	k.writeSome(k.writers)
	if forced {
		k.awaitCopy(standby.Admin())
		process.stop()
		k.writeAndLose(1)
		k.stopServers()
		m.Source = nil
		testkit.Must(k.t, m.ForcePromote(k.t.Context(), k.spec.Name))
		k.shared.note(sawForcedPromotion)
	} else {
		testkit.Must(k.t, m.Promote(k.t.Context(), k.spec.Name))
		process.stop()
		k.shared.note(sawPlannedPromotion)
	}
	k.moveTo(standby)
	k.restored = true
}

// awaitCopy waits until a standby has every record.
func (k *keyOrder) awaitCopy(standby *admin.Client) {
	source := k.stream()
	testkit.Retry(k.t, "the standby catches up", 200*time.Millisecond, func(ctx context.Context) error {
		copied, err := standby.Stream(ctx, k.spec.Name)
		for i, shard := range source.Shards {
			if err == nil && (i >= len(copied.Shards) || copied.Shards[i].Error != "" || copied.Shards[i].NextOffset < shard.NextOffset) {
				err = fmt.Errorf("got %+v, want shard %d to reach offset %d", copied, i, shard.NextOffset)
			}
		}
		return err
	})
}

// writeAndLose sends writes that the stream's copy lacks, and then removes them from the model. The tables may go back
// to older values until they have settled.
func (k *keyOrder) writeAndLose(rounds int) {
	kept := len(k.model.writes)
	for range rounds {
		k.writeSome(k.writers)
	}
	k.noteEvictions()
	for _, table := range k.tables {
		testkit.Must(k.t, table.checkHistory(&k.model))
		if table.rewinds = true; table.hasValueOf(k.model.writes[kept:]) {
			k.shared.note(sawLostValue)
		}
	}
	k.model.writes, k.model.lost = k.model.writes[:kept], k.model.lost+len(k.model.writes)-kept
	k.shared.acked.Store(int64(kept))
}

func (k *keyOrder) stopServers() {
	for _, s := range k.servers {
		_ = s.native.Close()
		s.Kill()
	}
}

// moveTo replaces all servers with one, as if their names now resolved to its address.
func (k *keyOrder) moveTo(s *server) {
	k.stopServers()
	k.brokers, k.servers = []*simcluster.Node{s.Node}, []*server{s}
	for _, table := range k.tables {
		table.servers.Store(&[]*server{s})
	}
}
