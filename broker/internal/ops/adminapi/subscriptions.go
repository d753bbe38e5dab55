package adminapi

import (
	"context"
	"fmt"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/relay"
	"felix.dev/felix/broker/stream"
)

// SelectSubscribed selects the streams with a subscription on this broker. proxy returns Streams.Proxy.
func SelectSubscribed(streams *registry.Registry, proxy func() *relay.Relay) *registry.Selection {
	return streams.Select(func(s *registry.Stream) bool {
		return slices.ContainsFunc(subscribableShards(s, proxy()), func(k *stream.Shard) bool { return k.Info().Subscriptions > 0 })
	})
}

// Subscriptions returns this broker's subscriptions to a stream, or to all streams if the name is zero.
func (a Streams) Subscriptions(_ context.Context, name admin.Name) ([]admin.Subscription, error) {
	var all []*registry.Stream
	if name == (admin.Name{}) {
		all = a.Subscribed.Streams()
	} else {
		v, err := a.lookup(name.CatalogName())
		if err != nil {
			return nil, err
		}
		all = []*registry.Stream{v}
	}
	return a.subscriptionsOf(all), nil
}

func (a Streams) subscriptionsOf(streams []*registry.Stream) (out []admin.Subscription) {
	for _, v := range streams {
		for _, k := range subscribableShards(v, a.Proxy) {
			for _, i := range k.Subscriptions() {
				out = append(out, subscriptionView(v, k, &i))
			}
		}
	}
	return out
}

// Subscription returns this broker's subscription with the given id, or a not-found error.
func (a Streams) Subscription(_ context.Context, id uint64) (admin.Subscription, error) {
	for _, v := range a.Subscribed.Streams() {
		for _, k := range subscribableShards(v, a.Proxy) {
			if i, found := k.Subscription(id); found {
				return subscriptionView(v, k, &i), nil
			}
		}
	}
	return admin.Subscription{}, noSubscriptionError(id)
}

// EndSubscription ends a subscription. Its client may resubscribe.
func (a Streams) EndSubscription(_ context.Context, id uint64) error {
	for _, v := range a.Subscribed.Streams() {
		for _, k := range subscribableShards(v, a.Proxy) {
			if k.End(id) {
				return nil
			}
		}
	}
	return noSubscriptionError(id)
}

// subscribableShards returns a stream's local shards and the proxy's fed shards.
func subscribableShards(v *registry.Stream, proxy *relay.Relay) (shards []*stream.Shard) {
	for _, k := range v.LocalShards() {
		shards = append(shards, k.Shard)
	}
	if proxy != nil {
		shards = append(shards, proxy.Mirrors(stream.Name(v.Entry.Spec.Name))...)
	}
	return shards
}

func noSubscriptionError(id uint64) error {
	return &admin.Error{Code: admin.CodeNotFound, Retry: admin.RetryFatal, Message: fmt.Sprintf("there is no subscription %d", id)}
}

func subscriptionView(v *registry.Stream, k *stream.Shard, i *stream.SubscriptionInfo) admin.Subscription {
	var keys string
	if !i.Keys.IsZero() {
		keys = i.Keys.String()
	}
	return admin.Subscription{
		ID:    i.ID,
		Name:  admin.Name{Tenant: i.Stream.Tenant, Namespace: i.Stream.Namespace, Stream: i.Stream.Stream},
		Shard: i.Shard, Remote: i.Conn, Principal: i.Principal, State: i.State.String(), OnFull: i.OnFull.String(),
		NextOffset: i.Next, LagRecords: i.LagRecords, LagEntries: i.LagEntries, LagBytes: i.LagBytes, Follower: i.Follower,
		Proxied:   k.IsMirror() && v.Entry.Spec.Durability != catalog.Postgres, // every broker reads the database
		Delivered: i.Delivered, Dropped: i.Dropped, Since: i.Since, KeyFilter: keys, LatestPerKey: i.LatestPerKey,
	}
}
