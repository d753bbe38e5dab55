package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/lifecycle/backend"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/internal/state/groups"
	"felix.dev/felix/broker/route"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// methodGroups is described in docs/internals/formats/consumer-group.md.
	methodGroups = "groups.v1.list"
	// maxGroupRows keeps a response below the size limit of a peer call. Remaining shards need another call.
	maxGroupRows = 1024
)

// shardGroups is the progress of the consumer groups on one shard.
type shardGroups struct {
	Groups map[string]admin.ConsumerGroupShard `json:"groups,omitempty"`
	// New is the progress of a group that has not polled the shard yet.
	New admin.ConsumerGroupShard `json:"new"`
	// Lost has the losses of Kafka groups to compaction, also of those that have committed only on other shards.
	Lost map[string]uint64 `json:"lost,omitempty"`
	// Kafka has the Kafka groups. It is nil in the report of an earlier release.
	Kafka *shardGroups `json:"kafka,omitempty"`
}

func (s *Peers) registerGroups(streams *registry.Registry) {
	s.handleKeys(methodGroups, func(ctx context.Context, keys []route.Key) any { return reportGroups(ctx, streams, s.Node, keys) })
	s.handleKeys(methodGroupNames, func(_ context.Context, keys []route.Key) any { return reportGroupNames(streams, keys) })
}

func (s *Peers) handleKeys(method string, report func(context.Context, []route.Key) any) {
	s.Transport.HandleCall(method, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		var keys []route.Key
		if err := json.Unmarshal(body, &keys); err != nil {
			return nil, fmt.Errorf("broker: decode %s request: %w", method, err)
		}
		return report(ctx, keys), nil
	})
}

// reportGroups returns a report for each key, with nil for a shard that this broker does not serve. It omits the
// remaining keys once the reports contain maxGroupRows rows.
func reportGroups(ctx context.Context, streams *registry.Registry, node string, keys []route.Key) (out []*shardGroups) {
	for rows := 0; len(out) < len(keys) && rows < maxGroupRows; rows++ {
		key := keys[len(out)]
		report := reportShard(ctx, streams.Status(key).Route.Local, admin.ConsumerGroupShard{Shard: key.Shard, Broker: node})
		if out = append(out, report); report != nil {
			rows += len(report.Groups) + 1 + len(report.Kafka.Groups) + len(report.Kafka.Lost)
		}
	}
	return out
}

func reportShard(ctx context.Context, shard *stream.Shard, row admin.ConsumerGroupShard) *shardGroups {
	if shard == nil {
		return nil
	}
	infos, err := groups.List(ctx, shard)
	if err != nil {
		return nil
	}
	return newShardGroups(shard, infos, row)
}

func newShardGroups(shard *stream.Shard, infos map[string]*wire.GroupInfo, row admin.ConsumerGroupShard) *shardGroups {
	row.Committed, row.Tail = shard.Oldest(), shard.Mark()
	row.Lag = groups.CountRecords(shard, row.Committed, row.Tail)
	report := &shardGroups{Groups: make(map[string]admin.ConsumerGroupShard), New: row, Kafka: reportKafkaGroups(shard, row)}
	for name, i := range infos {
		row.Committed, row.Tail, row.Lag, row.InFlight, row.DeadLetters = *i.Committed, i.Tail, i.Lag, i.InFlight, i.DeadLetters
		row.Lost = i.Lost
		report.Groups[name] = row
	}
	return report
}

// ConsumerGroups implements admin.ConsumerGroups.
func (a Streams) ConsumerGroups(ctx context.Context, allowed admin.StreamFilter) (admin.ConsumerGroupList, error) {
	if err := a.requireCatalog(); err != nil {
		return admin.ConsumerGroupList{}, err
	}
	return a.listGroups(ctx, a.groupedStreams(ctx), allowed)
}

// ConsumerGroupsOf is like ConsumerGroups for one stream, which need not exist.
func (a Streams) ConsumerGroupsOf(ctx context.Context, name admin.Name, allowed admin.StreamFilter) (admin.ConsumerGroupList, error) {
	if err := a.requireCatalog(); err != nil {
		return admin.ConsumerGroupList{}, err
	}
	var candidates []*registry.Stream
	if s := a.Registry.Get(name.CatalogName()); s != nil && !name.IsCache() {
		candidates = append(candidates, s)
	}
	return a.listGroups(ctx, candidates, allowed)
}

func (a Streams) listGroups(ctx context.Context, candidates []*registry.Stream, allowed admin.StreamFilter) (list admin.ConsumerGroupList, err error) {
	streams := make(map[admin.Name]*registry.Stream)
	for _, s := range candidates {
		streams[admin.Name(s.Entry.Spec.Name)] = s
	}
	names, err := allowed(ctx, slices.Collect(maps.Keys(streams)))
	if err != nil {
		return list, err
	}
	byNode := make(map[string][]route.Key)
	for _, name := range names {
		for s, i := streams[name], 0; i < int(s.Entry.Spec.Shards); i++ {
			if node := s.Status(i).Route.Node; node != "" {
				byNode[node] = append(byNode[node], backend.Key(s.Entry, i))
			}
		}
	}
	var reports map[route.Key]*shardGroups
	self := ""
	if a.Peers != nil {
		self = a.Peers.Node
		reports, list.Unreachable = collectGroups[shardGroups](ctx, a.Peers, methodGroups, byNode)
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	for _, name := range names {
		var shards []*shardGroups
		for s, i := streams[name], 0; i < int(s.Entry.Spec.Shards); i++ {
			local := reportShard(ctx, s.Status(i).Route.Local, admin.ConsumerGroupShard{Shard: uint32(i), Broker: self})
			if report := cmp.Or(local, reports[backend.Key(s.Entry, i)]); report != nil {
				shards = append(shards, report)
			} else {
				list.MissingShards++
			}
		}
		list.Groups = append(list.Groups, mergeGroups(name, shards)...)
		list.Groups = append(list.Groups, mergeKafkaGroups(name, shards)...)
	}
	return list, nil
}

func collectGroups[R any](ctx context.Context, s *Peers, method string, byNode map[string][]route.Key) (reports map[route.Key]*R, unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	nodes := slices.Sorted(maps.Keys(byNode))
	responses := make([][]*R, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { responses[i] = queryGroups[R](ctx, s, method, node, byNode[node]) })
	}
	wg.Wait()
	reports = make(map[route.Key]*R)
	for i, node := range nodes {
		for j, key := range byNode[node] {
			if j == len(responses[i]) {
				unreachable = append(unreachable, node)
				break
			}
			reports[key] = responses[i][j]
		}
	}
	return reports, unreachable
}

// queryGroups fetches a report for each key from one broker. It returns fewer reports if a call fails.
func queryGroups[R any](ctx context.Context, s *Peers, method, node string, keys []route.Key) (all []*R) {
	for len(all) < len(keys) {
		rest := keys[len(all):min(len(keys), len(all)+maxGroupRows)]
		var page []*R
		if s.Transport.Call(ctx, node, method, rest, &page) != nil || len(page) == 0 {
			break
		}
		all = append(all, page...)
	}
	return all
}

// mergeGroups turns per-shard reports into one entry for each consumer group, with a row for every reported shard.
func mergeGroups(streamName admin.Name, shards []*shardGroups) (out []admin.ConsumerGroup) {
	names := make(map[string]admin.ConsumerGroupShard)
	for _, k := range shards {
		maps.Copy(names, k.Groups)
	}
	for name := range names {
		g := admin.ConsumerGroup{Name: streamName, Group: name}
		for _, k := range shards {
			row, polled := k.Groups[name]
			if !polled {
				row = k.New
			}
			row.Lost += k.Lost[name]
			g.Shards = append(g.Shards, row)
		}
		out = append(out, g)
	}
	return out
}
