package adminapi

import (
	"context"
	"slices"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/broker/route"
)

// GroupMetrics returns the rows of ConsumerGroups for the shards that this broker leads. A shard stores a group only
// after its first poll or commit, so GroupMetrics asks the leaders of a stream's other shards which groups exist.
func (a Streams) GroupMetrics() (out []metrics.ConsumerGroupState) {
	led, others := make(map[*registry.Stream][]*shardGroups), make(map[string][]route.Key)
	for _, s := range a.groupedStreams(context.Background()) {
		if reports, rest := reportLedShards(s); len(reports) > 0 {
			if led[s] = reports; len(rest) > 0 {
				others[s.Entry.Incarnation] = rest
			}
		}
	}
	var remote map[string]groupNames
	if a.Peers != nil {
		remote = a.Peers.remoteGroupNames(a.Registry, others)
	}
	for s, reports := range led {
		name, names := s.Entry.Spec.Name, remote[s.Entry.Incarnation]
		reports[0].include(names.Groups) // merging extends a group to the remaining reports
		reports[0].Kafka.include(names.Kafka)
		for _, g := range slices.Concat(mergeGroups(admin.Name(name), reports), mergeKafkaGroups(admin.Name(name), reports)) {
			for _, k := range g.Shards {
				out = append(out, metrics.ConsumerGroupState{
					Stream: name.String(), Group: g.Group, Shard: int(k.Shard), Lag: k.Lag, InFlight: k.InFlight, DeadLetters: k.DeadLetters, Lost: k.Lost,
				})
			}
		}
	}
	return out
}

// reportLedShards returns a report for each shard that this broker leads, and the keys of the rest. It does no I/O.
func reportLedShards(s *registry.Stream) (reports []*shardGroups, rest []route.Key) {
	for i := range int(s.Entry.Spec.Shards) {
		if k := s.Status(i).Shard; k != nil {
			if infos, err := groups.ListRecent(k.Shard); err == nil { // it fails on a follower or relay
				reports = append(reports, newShardGroups(k.Shard, infos, admin.ConsumerGroupShard{Shard: uint32(i)}))
				continue
			}
		}
		rest = append(rest, backend.Key(s.Entry, i))
	}
	return reports, rest
}

// include adds a row for each of the named groups that has not polled the shard.
func (k *shardGroups) include(names []string) {
	for _, name := range names {
		if _, polled := k.Groups[name]; !polled {
			k.Groups[name] = k.New
		}
	}
}
