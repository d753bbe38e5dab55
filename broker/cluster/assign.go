package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/placement"
)

// maxConcurrentMoves limits the Durable shards being migrated in the whole cluster. Further migrations wait.
const maxConcurrentMoves = 4

// downAfterIntervals is the number of status exchange intervals without a report after which a broker receives no new
// assignments. The broker retains its existing assignments, because membership does not expire.
const downAfterIntervals = 3

// applyPlan finishes the deletion of lost shards and proposes the changes in the current placement plan. It does
// nothing if its inputs are unchanged. It returns true if some changes must wait for a later call.
func (s *placementController) applyPlan(ctx context.Context) (more bool, err error) {
	c := s.c
	st := c.State()
	down := c.downBrokers(st)
	inputs := placementInputs{version: st.Version(), down: strings.Join(slices.Sorted(maps.Keys(down)), ",")}
	if inputs == s.lastInputs {
		return false, nil
	}
	if err := c.endLostShards(ctx, st); err != nil {
		return true, err
	}
	plan := placement.Plan(placement.View{State: st, Down: down})
	var targets []catalog.GroupTarget
	for _, t := range plan.Targets {
		// Only the initially assigned broker may bootstrap a group, so the group's target must not change until the
		// group has members.
		if g, ok := st.Group(t.ID); ok && len(g.Members) > 0 {
			targets = append(targets, t)
		} else {
			more = true
		}
	}
	if len(targets) > 0 {
		for _, t := range targets {
			c.cfg.Log.Info("assigning group replicas", "group", t.ID, "brokers", t.Nodes)
		}
		if err := c.proposeIgnoringStale(ctx, catalog.SetTargets{Targets: targets}); err != nil {
			return true, fmt.Errorf("set targets: %w", err)
		}
	}
	for _, m := range plan.Cancels {
		if err := c.proposeIgnoringStale(ctx, catalog.CancelMove{MoveShard: m}); err != nil {
			return true, fmt.Errorf("cancel move of shard: %w", err)
		}
	}
	if err := s.beginMoves(ctx, plan.Moves); err != nil {
		return true, err
	}
	if !more {
		s.lastInputs = inputs // if the proposals changed the catalog, the next call plans again
	}
	return more, nil
}

// beginMoves starts migrations of unreplicated shards. Only Durable shards count towards maxConcurrentMoves. A Memory
// shard has no data to copy and moves at once. Its new owner starts above every offset that the old owner reserved.
func (s *placementController) beginMoves(ctx context.Context, moves []catalog.MoveShard) error {
	c := s.c
	inProgress := countDurableMoves(c.State())
	for _, m := range moves {
		e, err := c.State().Get(m.Name)
		if err != nil {
			continue // the stream was deleted after planning
		}
		memory := e.Spec.Durability == catalog.Memory
		if !memory && (inProgress >= maxConcurrentMoves || c.cfg.MoveShard == nil) {
			continue
		}
		if err := c.proposeIgnoringStale(ctx, catalog.BeginMove{MoveShard: m}); err != nil {
			return fmt.Errorf("begin move of shard %d of %s: %w", m.Shard, m.Name, err)
		}
		if !memory {
			inProgress++
		}
	}
	for _, m := range memoryMoves(c.State()) {
		if err := c.proposeIgnoringStale(ctx, catalog.FinishMove{MoveShard: m}); err != nil {
			return fmt.Errorf("move shard %d of %s: %w", m.Shard, m.Name, err)
		}
	}
	return nil
}

// proposeIgnoringStale proposes a command that was derived from a possibly outdated catalog. It ignores rejections that
// an outdated catalog can cause, because the caller plans again from the current catalog.
func (c *Cluster) proposeIgnoringStale(ctx context.Context, cmd catalog.Command) error {
	r, err := c.Propose(ctx, cmd)
	if err != nil {
		return err
	}
	for _, stale := range []error{catalog.ErrStale, catalog.ErrPlacement, catalog.ErrDeleting, catalog.ErrNotFound, catalog.ErrImporting} {
		if errors.Is(r.Err, stale) {
			c.cfg.Log.Debug("discarded a stale placement decision", "error", r.Err)
			return nil
		}
	}
	return r.Err
}

func countDurableMoves(st *catalog.State) int {
	n := 0
	for e := range st.Unsettled() {
		for _, p := range e.Places {
			if p.Moving != "" && e.Spec.Durability != catalog.Memory {
				n++
			}
		}
	}
	return n
}

func memoryMoves(st *catalog.State) []catalog.MoveShard {
	var out []catalog.MoveShard
	for e := range st.Unsettled() {
		for i, p := range e.Places {
			if p.Moving != "" && e.Spec.Durability == catalog.Memory && !e.Deleting {
				out = append(out, catalog.MoveShard{Name: e.Spec.Name, Incarnation: e.Incarnation, Shard: uint32(i), Epoch: p.Epoch, To: p.Moving})
			}
		}
	}
	return out
}

// View returns the input for placing new shards: the catalog and the brokers that are currently unreachable.
func (c *Cluster) View() placement.View {
	st := c.State()
	v := placement.View{State: st, Down: make(map[string]bool)}
	for _, b := range st.Brokers() {
		if !c.peers.isUp(serverOf(b)) {
			v.Down[b.NodeID] = true
		}
	}
	return v
}

// downBrokers returns the brokers that have not reported for downAfterIntervals exchange intervals.
func (c *Cluster) downBrokers(st *catalog.State) map[string]bool {
	out := make(map[string]bool)
	for _, b := range st.Brokers() {
		if !c.peers.reportedRecentlyOrIsNew(serverOf(b), downAfterIntervals*c.cfg.Timings.Exchange) {
			out[b.NodeID] = true
		}
	}
	return out
}
