package service

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	defaultSubscriptionPage = 100
	maxSubscriptionPage     = 1000
)

// authorizeInspection returns the tenant that the session may inspect, or nil for all tenants. A signed token is
// limited to its own tenant, because tenants sign their own tokens and could grant themselves any permission.
func (s *Session) authorizeInspection(tenant *string) (*string, *stream.Error) {
	if e := s.requireCredentials(); e != nil {
		return nil, e
	}
	ctx, cancel := context.WithTimeout(s.conn.ctx, authorizerTimeout)
	defer cancel()
	switch d, err := s.principal.DecideNodeView(ctx); {
	case err != nil:
		return nil, undecidedError()
	case !d.Allowed:
		return nil, Errorf(wire.CodeForbidden, "%s on cluster:* is not granted", auth.NodeView)
	case s.principal.Judged():
		return tenant, nil
	case !matches(tenant, s.principal.Tenant):
		return nil, forbiddenTenant()
	}
	return &s.principal.Tenant, nil
}

func (s *Service) inspectedNode() string {
	if s.Cluster {
		return s.NodeID
	}
	return ""
}

// InspectShard describes this broker's copy of a shard. The caller must check that Config.Inspector is set.
func (s *Session) InspectShard(m *wire.ShardInspect) (wire.Message, *stream.Error) {
	if _, e := s.authorizeInspection(&m.TenantID); e != nil {
		return nil, e
	}
	view, err := s.svc.Inspector.InspectShard(m)
	if IsUnknownShard(err) && m.Kind != wire.OwnersOfCache {
		view, err = s.inspectConfirmedShard(m)
	}
	if err != nil {
		return nil, AsError(err)
	}
	view.NodeID = s.svc.inspectedNode()
	return &wire.ShardInspectInfo{View: view, RequestID: m.RequestID}, nil
}

// inspectConfirmedShard repeats the inspection of an unknown shard, which may have just been added.
func (s *Session) inspectConfirmedShard(m *wire.ShardInspect) (wire.ShardView, error) {
	st, err := s.svc.Lookup(wire.Target{Tenant: m.TenantID, Namespace: m.Namespace, Name: m.Name})
	if err == nil {
		_, err = s.svc.ConfirmShard(s.conn.ctx, st, m.Shard)
	}
	if err != nil {
		return wire.ShardView{}, err
	}
	return s.svc.Inspector.InspectShard(m)
}

// ListSubscriptions returns a page of this broker's subscriptions. The caller must check that Config.Inspector is set.
func (s *Session) ListSubscriptions(m *wire.SubscriptionsList) (_ wire.Message, e *stream.Error) {
	if m.Filter.TenantID, e = s.authorizeInspection(m.Filter.TenantID); e != nil {
		return nil, e
	}
	page := subscriptionPage(s.svc.Inspector.InspectSubscriptions(), m, time.Now())
	page.NodeID = s.svc.inspectedNode()
	return page, nil
}

func subscriptionPage(all []stream.SubscriptionInfo, m *wire.SubscriptionsList, now time.Time) *wire.SubscriptionsListInfo {
	var views []wire.SubscriptionView
	for i := range all {
		v := subscriptionView(&all[i], now)
		if filterMatches(&m.Filter, &v) && (m.Cursor == nil || compareCursors(&v.SubscriptionCursor, m.Cursor) > 0) {
			views = append(views, v)
		}
	}
	slices.SortFunc(views, func(a, b wire.SubscriptionView) int {
		return compareCursors(&a.SubscriptionCursor, &b.SubscriptionCursor)
	})
	page := &wire.SubscriptionsListInfo{Subscriptions: views, RequestID: m.RequestID}
	if limit := int(min(cmp.Or(m.Limit, defaultSubscriptionPage), maxSubscriptionPage)); len(views) > limit {
		page.Subscriptions, page.NextCursor = views[:limit], &views[limit-1].SubscriptionCursor
	}
	return page
}

func matches[T comparable](want *T, got T) bool { return want == nil || *want == got }

func filterMatches(f *wire.SubscriptionFilter, v *wire.SubscriptionView) bool {
	return matches(f.TenantID, v.TenantID) && matches(f.Namespace, v.Namespace) && matches(f.Stream, v.Stream) &&
		matches(f.Shard, v.Shard) && matches(f.Principal, v.Principal) && (!f.Dropping || v.Dropped > 0)
}

func compareCursors(a, b *wire.SubscriptionCursor) int {
	return cmp.Or(cmp.Compare(a.TenantID, b.TenantID), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Stream, b.Stream),
		cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.SubscriberID, b.SubscriberID))
}

var policyNames = map[stream.OnFull]string{stream.DropNew: "drop_new", stream.Block: "block", stream.CatchUp: "catch_up"}

func subscriptionView(i *stream.SubscriptionInfo, now time.Time) wire.SubscriptionView {
	name := wire.StreamRef{TenantID: i.Stream.Tenant, Namespace: i.Stream.Namespace, Stream: i.Stream.Stream}
	return wire.SubscriptionView{
		SubscriptionCursor: wire.SubscriptionCursor{StreamRef: name, Shard: i.Shard, SubscriberID: i.ID},
		SubscriptionID:     i.ID, Peer: i.Conn, Principal: strings.TrimPrefix(i.Principal, principalLabel(name.TenantID, "")),
		Policy: policyNames[i.OnFull], Depth: i.LagEntries, Capacity: uint64(i.QueueEntries), Dropped: i.Dropped,
		Position: &i.Next, Tail: i.Mark, AgeMS: uint64(max(now.Sub(i.Since).Milliseconds(), 0)),
	}
}
