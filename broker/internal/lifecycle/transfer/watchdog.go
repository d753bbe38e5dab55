package transfer

import (
	"cmp"
	"context"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/route"
)

const (
	// handoverTimeout is how long a fenced shard waits for its destination.
	handoverTimeout = 10 * time.Second
	// minStateBytesPerSecond extends handoverTimeout for a destination that copies the whole state after the fence, as
	// earlier releases do.
	minStateBytesPerSecond = 8 << 20
	watchdogInterval       = time.Second
)

// watchHandover cancels the move of a fenced shard whose destination has stalled, so that the owner serves the shard
// again. It returns false while the shard is fenced.
func (s *Service) watchHandover(ctx context.Context, key route.Key) (done bool) {
	k, e := s.Local.Shard(key), s.Cluster.State().ByIncarnation(key.Incarnation)
	if k == nil || e == nil {
		return true
	}
	p := e.Places[key.Shard]
	stalled, fenced := k.FencedFor()
	if !fenced || p.Moving == "" || p.Epoch != k.OwnerEpoch() {
		return true
	}
	if stalled < handoverTimeout+time.Duration(k.Tables().Size()/minStateBytesPerSecond)*time.Second {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, backend.OperationTimeout)
	defer cancel()
	r, err := s.Cluster.Propose(ctx, catalog.CancelMove{MoveShard: catalog.MoveShard{
		Name: e.Spec.Name, Incarnation: e.Incarnation, Shard: key.Shard, Epoch: p.Epoch, To: p.Moving,
	}})
	if err = cmp.Or(err, r.Err); err != nil {
		k.Health.Log.Warn("failed to cancel a stalled shard move; retrying", "to", p.Moving, "error", err)
		return false
	}
	k.Health.Log.Warn("cancelled a shard move, because the destination did not finish the handover", "to", p.Moving, "waited", stalled)
	return true
}
