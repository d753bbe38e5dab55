package adminapi

import (
	"fmt"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// InspectSubscriptions implements server.Inspector.
func (a Streams) InspectSubscriptions() (all []stream.SubscriptionInfo) {
	for _, v := range a.Subscribed.Streams() {
		if v.Entry.Spec.Name.IsCache() {
			continue
		}
		for _, k := range subscribableShards(v, a.Proxy) {
			all = append(all, k.Subscriptions()...)
		}
	}
	return all
}

// InspectShard implements server.Inspector.
func (a Streams) InspectShard(m *wire.ShardInspect) (wire.ShardView, error) {
	name := catalog.Name{Tenant: m.TenantID, Namespace: m.Namespace, Stream: m.Name}
	if m.Kind == wire.OwnersOfCache {
		name = catalog.CacheName(m.TenantID, m.Namespace, m.Name)
	}
	v := a.Registry.Get(name)
	if v == nil {
		return shardView(&backend.Status{}, nil), nil
	}
	shards := v.Entry.Spec.Shards
	if m.Shard >= shards {
		return wire.ShardView{}, &stream.Error{
			Code: wire.CodeInvalidRequest, Retry: wire.RetryFatal, Reason: wire.ReasonUnknownShard,
			Message: fmt.Sprintf("there is no shard %d: %s has %d", m.Shard, name.Describe(), shards),
		}
	}
	st := v.Status(int(m.Shard))
	view := shardView(&st, v.Rejection)
	view.Shards = shards
	if a.Peers != nil && int(m.Shard) < len(v.Entry.Places) {
		addAssignment(&view, &st, v.Entry.Places[m.Shard], a.Peers.Cluster.LastStatus().Groups)
	}
	return view, nil
}

func shardView(st *backend.Status, rejection *stream.Error) wire.ShardView {
	view := wire.ShardView{Role: "none", Phase: "unassigned", Reason: "not_assigned_here"}
	if st.Shard != nil {
		view.Role, view.Phase, view.Tail, view.Generation = "follower", "active", new(st.Shard.Mark()), &st.Route.Generation
	}
	if st.Route.Local != nil {
		view.Role, view.Serving, view.Reason, view.Committed = "leader", true, "", view.Tail
	}
	switch p := problemOf(st); {
	case p != nil:
		view.Phase, view.Serving, view.Reason, view.Detail = "failed", false, "failed", p.Advice()
	case rejection != nil:
		view.Phase, view.Serving, view.Reason, view.Detail = "closed", false, rejection.Code.String(), rejection.Message
	}
	return view
}

func addAssignment(view *wire.ShardView, st *backend.Status, place catalog.ShardPlace, groups []cluster.GroupStatus) {
	to := &wire.ShardAssignment{
		Generation: st.Route.Generation, Leader: place.Owner, Replicas: []string{}, Draining: place.Moving != "", Successor: place.Moving,
	}
	for _, g := range groups {
		if place.Group == 0 || g.ID != place.Group {
			continue
		}
		to.Leader = g.Leader
		for _, member := range g.Members {
			if member.Node == g.Leader {
				continue
			}
			to.Replicas = append(to.Replicas, member.Node)
			if st.Route.Local != nil {
				view.Replicas = append(view.Replicas, replicaView(&member))
			}
		}
	}
	if to.Leader != "" {
		view.Assignment = to
	}
}

func replicaView(m *cluster.MemberStatus) wire.ReplicaView {
	view := wire.ReplicaView{NodeID: m.Node, Role: "learner", State: "shipping"}
	if m.Voter {
		view.Role = "follower"
	}
	switch {
	case !m.Up:
		view.State = "stalled"
	case !m.CaughtUp:
		view.State = "copying"
	}
	return view
}
