package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/internal/format/shardstate"
)

// This file finds the streams that may have consumer groups, so that a list or a scrape need not ask about every shard.

const (
	// methodGroupedStreams is described in docs/internals/formats/consumer-group.md.
	methodGroupedStreams = "groups.v1.streams"
	// maxGroupedStreams keeps a response below the size limit of a peer call.
	maxGroupedStreams = 16384
	// groupedStreamsTimeout limits the time that an unresponsive broker adds until it is known to be down.
	groupedStreamsTimeout = 250 * time.Millisecond
)

var errTooManyGrouped = errors.New("broker: too many streams have consumer groups to list them")

// SelectGrouped selects the streams that have a consumer group in a local shard, or a shard whose groups are unknown.
func SelectGrouped(streams *registry.Registry) *registry.Selection {
	return streams.Select(mayHaveGroups)
}

func mayHaveGroups(s *registry.Stream) bool {
	switch spec := &s.Entry.Spec; {
	case spec.Name.IsCache():
		return false
	case spec.Durability == catalog.Postgres: // the database stores the groups
		return true
	}
	for i := range int(s.Entry.Spec.Shards) {
		st := s.Status(i)
		unserved := st.Route.Local == nil && st.Route.Node == ""
		if unserved || st.Shard != nil && storesGroups(st.Shard.Tables()) {
			return true
		}
	}
	return false
}

func storesGroups(state *shardstate.State) bool {
	return state.Len(shardstate.TableGroups) > 0 || state.Len(shardstate.TableKafkaOffsets) > 0
}

func (s *Peers) registerGroupedStreams(api Streams) {
	s.Transport.HandleCall(methodGroupedStreams, func(context.Context, string, json.RawMessage) (any, error) {
		if err := api.requireCatalog(); err != nil { // an empty list would claim that this broker's shards have no groups
			return nil, err
		}
		streams := api.Grouped.Streams()
		if len(streams) > maxGroupedStreams {
			return nil, errTooManyGrouped
		}
		incarnations := make([]string, len(streams))
		for i, st := range streams {
			incarnations[i] = st.Entry.Incarnation
		}
		return incarnations, nil
	})
}

// groupedStreams returns the streams that any broker has in its result of SelectGrouped, in no particular order. If a broker
// cannot tell, it returns every stream.
func (a Streams) groupedStreams(ctx context.Context) []*registry.Stream {
	streams := a.Grouped.Streams()
	if a.Peers == nil {
		return streams
	}
	remote, complete := a.Peers.remoteGroupedStreams(ctx)
	if !complete {
		return slices.DeleteFunc(slices.Collect(a.Registry.All()), func(s *registry.Stream) bool { return s.Entry.Spec.Name.IsCache() })
	}
	for _, s := range streams {
		delete(remote, s.Entry.Incarnation)
	}
	for incarnation := range remote {
		if s := a.Registry.ByIncarnation(incarnation); s != nil {
			streams = append(streams, s)
		}
	}
	return streams
}

// remoteGroupedStreams returns the incarnations that the other brokers report. complete is false if one of them is down or
// starting, was removed with its shards, or runs a release without the call.
func (s *Peers) remoteGroupedStreams(ctx context.Context) (incarnations map[string]bool, complete bool) {
	brokers := s.Cluster.LastStatus().Brokers
	anyDown := slices.ContainsFunc(brokers, func(b cluster.BrokerStatus) bool { return !b.Up })
	if anyDown || hasOrphanedShards(s.Cluster.State()) {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, groupedStreamsTimeout)
	defer cancel()
	responses := make([][]string, len(brokers))
	var calls errgroup.Group
	for i := range brokers {
		if node := brokers[i].NodeID; node != s.Node {
			calls.Go(func() error { return s.Transport.Call(ctx, node, methodGroupedStreams, struct{}{}, &responses[i]) })
		}
	}
	if calls.Wait() != nil {
		return nil, false
	}
	incarnations = make(map[string]bool)
	for _, incarnation := range slices.Concat(responses...) {
		incarnations[incarnation] = true
	}
	return incarnations, true
}

// hasOrphanedShards reports whether a shard's owner is no longer a member.
func hasOrphanedShards(st *catalog.State) bool {
	owned := 0
	for _, b := range st.Brokers() {
		owned += st.ShardsOwnedBy(b.NodeID)
	}
	return owned < st.OwnedShards()
}
