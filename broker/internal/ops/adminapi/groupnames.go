package adminapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	// methodGroupNames is described in docs/internals/formats/consumer-group.md.
	methodGroupNames = "groups.v1.names"
	// groupNamesTimeout limits the time that an unresponsive broker adds to a scrape or to a round of the cleaner.
	groupNamesTimeout = 500 * time.Millisecond
	// groupNamesPause is how long StreamGroups skips a broker after a timeout. The cleaner asks about one stream at a time, so
	// it would otherwise spend that timeout on each.
	groupNamesPause = 30 * time.Second
)

// groupNames lists native and Kafka consumer groups.
type groupNames struct {
	Groups []string `json:"groups,omitempty"`
	Kafka  []string `json:"kafka,omitempty"`
}

// add inserts the names that n lacks, and returns those names. It keeps n sorted.
func (n *groupNames) add(other groupNames) (added groupNames) {
	insert := func(into *[]string, names []string) (added []string) {
		for _, name := range names {
			if i, found := slices.BinarySearch(*into, name); !found {
				*into, added = slices.Insert(*into, i, name), append(added, name)
			}
		}
		return added
	}
	return groupNames{Groups: insert(&n.Groups, other.Groups), Kafka: insert(&n.Kafka, other.Kafka)}
}

// reportGroupNames is like reportGroups, but returns only names, and each of them once for a stream.
func reportGroupNames(streams *registry.Registry, keys []route.Key) (out []*groupNames) {
	listed := make(map[string]groupNames)
	for rows := 0; len(out) < len(keys) && rows < maxGroupRows; rows++ {
		key := keys[len(out)]
		names := localGroupNames(streams, key)
		if out = append(out, names); names != nil {
			all := listed[key.Incarnation]
			*names = all.add(*names)
			listed[key.Incarnation] = all
			rows += len(names.Groups) + len(names.Kafka)
		}
	}
	return out
}

// localGroupNames returns nil unless this broker leads the shard.
func localGroupNames(streams *registry.Registry, key route.Key) *groupNames {
	shard := streams.Status(key).Route.Local
	if shard == nil {
		return nil
	}
	view, err := shard.LocalState()
	if err != nil {
		return nil
	}
	names := &groupNames{Kafka: slices.Sorted(maps.Keys(kafkagroups.ListProgress(shard)))}
	for name := range view.From(shardstate.TableGroups, "") {
		names.Groups = append(names.Groups, name)
	}
	return names
}

// StreamGroups implements cleaner.GroupFinder.
func (a Streams) StreamGroups(ctx context.Context, e *catalog.Entry) (native, kafka []string, complete bool) {
	var names groupNames
	missing, byNode := 0, make(map[string][]route.Key)
	for i := range int(e.Spec.Shards) {
		key := backend.Key(e, i)
		if local := localGroupNames(a.Registry, key); local != nil {
			names.add(*local)
			continue
		}
		at := a.Registry.Status(key).Route
		if at.Lost { // its groups were lost with it
			continue
		}
		missing++
		if at.Node != "" && a.Peers != nil && !a.Peers.timedOutRecently(at.Node) {
			byNode[at.Node] = append(byNode[at.Node], key)
		}
	}
	if len(byNode) > 0 {
		ctx, cancel := context.WithTimeout(ctx, groupNamesTimeout)
		defer cancel()
		reports, unreachable := collectGroups[groupNames](ctx, a.Peers, methodGroupNames, byNode)
		for _, node := range unreachable {
			if ctx.Err() != nil {
				a.Peers.groupNamesTimeouts.Store(node, time.Now())
			}
		}
		for _, report := range reports {
			if report != nil {
				names.add(*report)
				missing--
			}
		}
	}
	return names.Groups, names.Kafka, missing == 0
}

func (s *Peers) timedOutRecently(node string) bool {
	stored, _ := s.groupNamesTimeouts.Load(node)
	at, timedOut := stored.(time.Time)
	return timedOut && time.Since(at) < groupNamesPause
}

// remoteGroupNames returns the groups on the given shards of other brokers, by incarnation. If a shard does not respond,
// its stream also has the groups of the last complete query, so that an outage does not hide the other shards' lag.
func (s *Peers) remoteGroupNames(streams *registry.Registry, shards map[string][]route.Key) map[string]groupNames {
	ctx, cancel := context.WithTimeout(context.Background(), groupNamesTimeout)
	defer cancel()
	byNode := make(map[string][]route.Key)
	for _, keys := range shards {
		for _, key := range keys {
			if node := streams.Status(key).Route.Node; node != "" {
				byNode[node] = append(byNode[node], key)
			}
		}
	}
	reports, _ := collectGroups[groupNames](ctx, s, methodGroupNames, byNode)
	current, complete, previous := make(map[string]groupNames), make(map[string]groupNames), s.groupNames.Load()
	for incarnation, keys := range shards {
		var names groupNames
		responses := 0
		for _, key := range keys {
			if report := reports[key]; report != nil {
				names.add(*report)
				responses++
			}
		}
		if responses == len(keys) {
			complete[incarnation] = names
		} else if previous != nil {
			complete[incarnation] = (*previous)[incarnation]
			names.add(complete[incarnation])
		}
		current[incarnation] = names
	}
	s.groupNames.Store(&complete)
	return current
}
