package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/lifecycle/salvage"
	"felix.dev/felix/broker/route"
)

// salvageWait limits how long start-up waits for lost shards to return. They continue to return afterwards.
const salvageWait = 30 * time.Second

var errQuarantine = errors.New("at its next start this broker quarantines its old data and joins as a new instance")

// ShardLost implements registry.Cluster.
func (m *member) ShardLost(key route.Key) bool {
	st := m.cluster.State()
	return st.ShardLost(st.ByIncarnation(key.Incarnation), key.Shard)
}

// handleRemoval decides whether a broker that the cluster has rejected as removed or replaced joins as a new instance.
// If so, it schedules the quarantine and adds errQuarantine to the rejection. Otherwise it adds advice.
func (m *member) handleRemoval(ctx context.Context, rejection error) error {
	b := m.b
	standing, err := m.salvage.Ask(ctx, b.cfg.Cluster.Join)
	if err != nil {
		b.log.Info("no member reported which shards this data directory has the only copy of", slog.Any("error", err))
		standing = &salvage.Standing{}
	}
	advice := standing.Advice(b.cfg.DataDir)
	switch {
	case standing.Needed: // even with cluster.rejoin, because the Raft group could not be repaired afterwards
		return &cluster.Error{Code: cluster.CodeRemoved, Message: fmt.Sprintf("broker %s was replaced; do not delete this data directory: %s", m.self, advice)}
	case b.cfg.Cluster.Rejoin || standing.Returns(b.advertisedPeer()):
		if standing.Stranded.Count > 0 {
			b.log.Warn("this broker is about to replace an instance that has Durable shards. Keep its data directory: "+
				"the shards return if you copy it into removed/ in this one, and restart the broker",
				slog.String("streams", standing.Stranded.String()), slog.String("instance", standing.Instance))
		}
		return errors.Join(rejection, cmp.Or(datadir.MarkRemoved(b.cfg.Volume, b.cfg.DataDir), errQuarantine))
	case advice != "":
		return fmt.Errorf("%w. Before you do, note that %s", rejection, advice)
	}
	return rejection
}

// withRetainedCopies turns a decommissioning into a failure if the disk has an old copy of a moved shard that its owner
// has lost or cannot confirm. Other errors are returned unchanged.
func (m *member) withRetainedCopies(err error) error {
	_, retained := m.transfers.OldCopies()
	if retained == 0 || !errors.As(err, new(interface{ Decommissioned() })) {
		return err
	}
	return &cluster.Error{Code: cluster.CodeRemoved, Message: fmt.Sprintf("broker %s was removed, but its disk may have the only intact copy of %d moved shards: "+
		"check those streams, and save the copies with 'felix export' before you discard the disk", m.self, retained)}
}

// startSalvage starts taking over the lost shards whose files this broker has. It waits for the first attempt, because
// clients treat a lost shard as a fatal error. running ends the work, and ctx only the wait.
func (m *member) startSalvage(ctx, running context.Context) {
	attempted := make(chan struct{})
	notify := sync.OnceFunc(func() { close(attempted) })
	m.tasks.Go(func() {
		m.salvage.Run(running, func() {
			_, _ = m.scanQuarantine() // warnAboutQuarantine reports the error
			notify()
		})
	})
	ctx, cancel := context.WithTimeout(ctx, salvageWait)
	defer cancel()
	select {
	case <-attempted:
	case <-ctx.Done():
	}
}
