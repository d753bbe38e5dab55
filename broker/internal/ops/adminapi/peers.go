package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/peer"
	"felix.dev/felix/broker/route"
)

const (
	methodStatus = "shards.show"
	// maxShardsPerCall limits the size of a response, about 300 bytes per shard. Larger queries use several calls.
	maxShardsPerCall  = 4096
	statusTimeout     = 2 * time.Second // shards that are not reported in time are shown as unknown or missing
	reasonNotReported = "not_reported"
)

// Peers exchanges shard status with other brokers. Only the broker that serves a shard knows its offsets and subscribers.
type Peers struct {
	Node      string
	Transport *peer.Transport
	Cluster   *cluster.Cluster
	Log       *slog.Logger

	logWaits atomic.Int32 // forwarded requests that wait for records

	groupNames         atomic.Pointer[map[string]groupNames] // by incarnation, from the last query that all shards responded to
	groupNamesTimeouts sync.Map                              // by broker, the time.Time at which a call of StreamGroups last timed out
}

type shardStatus struct {
	Incarnation string `json:"incarnation"`
	admin.Shard
}

// Register installs the handlers through which peers query and operate on the shards that this broker serves.
func (s *Peers) Register(api Streams) {
	streams := api.Registry
	s.registerGroupedStreams(api)
	s.registerLogs(streams)
	s.registerGroups(streams)
	s.registerFences(streams)
	s.registerRoles(streams)
	handleShardCall[sealRequest](s, streams, methodSeal)
	handleShardCall[idsRequest](s, streams, methodIDs)
	handleShardCall[markRequest](s, streams, methodMark)
	handleShardCall[sampleRequest](s, streams, methodSample)
	handleShardCall[liveKeyRequest](s, streams, methodLiveKey)
	handleShardCall[valuesRequest](s, streams, methodValues)
	s.Transport.HandleCall(methodStatus, func(_ context.Context, _ string, body json.RawMessage) (any, error) {
		var keys []route.Key
		if err := json.Unmarshal(body, &keys); err != nil {
			return nil, fmt.Errorf("broker: decode shard status request: %w", err)
		}
		out := make([]shardStatus, 0, len(keys))
		for _, key := range keys {
			if st := streams.Status(key); st.Route.Local != nil || st.Problem != nil {
				shard := admin.Shard{Shard: key.Shard}
				describeShard(&shard, &st)
				out = append(out, shardStatus{key.Incarnation, shard})
			}
		}
		return out, nil
	})
}

// brokerOf returns the leader or owner of a shard, or "" if it has none.
func brokerOf(k *admin.Shard) string {
	if k.Group == 0 {
		return k.Owner
	}
	return k.Leader
}

func markNotReported(k *admin.Shard) {
	k.Error, k.Reason = fmt.Sprintf("shard status is unknown: its broker %s did not report it", brokerOf(k)), reasonNotReported
}

// markUnknown marks a shard whose offsets no broker will report, because it would otherwise look empty. queryStatus
// marks the shards of other brokers.
func (s *Peers) markUnknown(k *admin.Shard, open bool) {
	switch {
	case k.Error != "" || k.NextOffset != 0:
	case k.Group != 0 && k.Leader == "":
		k.Error, k.Reason = fmt.Sprintf("shard status is unknown: Raft group %d has no leader", k.Group), reasonNotReported
	case !open && brokerOf(k) == s.Node:
		markNotReported(k)
	}
}

func (s *Peers) fillRemoteStatus(ctx context.Context, streams []admin.Stream) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	at := make(map[route.Key]*admin.Shard)
	byNode := make(map[string][]route.Key)
	for i := range streams {
		for j := range streams[i].Shards {
			k := &streams[i].Shards[j]
			node := brokerOf(k)
			// A fault of the local follower does not show whether the shard works, so the leader is still asked.
			followerFault := k.Group != 0 && k.Detail != ""
			failed := k.Error != "" && !followerFault
			if node == "" || node == s.Node || failed {
				continue
			}
			key := route.Key{Incarnation: streams[i].Incarnation, Shard: k.Shard}
			at[key] = k
			byNode[node] = append(byNode[node], key)
		}
	}
	var wg sync.WaitGroup
	for node, keys := range byNode {
		wg.Go(func() { s.queryStatus(ctx, node, keys, at) }) // no lock is needed, because each shard belongs to one node
	}
	wg.Wait()
	s.addReplicas(streams)
}

func (s *Peers) queryStatus(ctx context.Context, node string, keys []route.Key, at map[route.Key]*admin.Shard) {
	for len(keys) > 0 {
		page := keys[:min(len(keys), maxShardsPerCall)]
		keys = keys[len(page):]
		var response []shardStatus
		err := s.Transport.Call(ctx, node, methodStatus, page, &response)
		known := make(map[route.Key]*shardStatus, len(response))
		for i := range response {
			known[route.Key{Incarnation: response[i].Incarnation, Shard: response[i].Shard.Shard}] = &response[i]
		}
		for _, key := range page {
			k := at[key]
			if got := known[key]; got != nil {
				k.OldestOffset, k.NextOffset, k.LogBytes, k.TailBytes = got.OldestOffset, got.NextOffset, got.LogBytes, got.TailBytes
				k.TailRecordBytes = got.TailRecordBytes
				k.Subscriptions += got.Subscriptions // the local replica can have its own
				k.GapOffsets = got.GapOffsets
				if k.Error != "" && got.Error == "" {
					k.Reason = admin.ReasonFollowerFault
				} else {
					k.Error, k.Detail = got.Error, got.Detail
				}
				k.KeylessRecords, k.ConfirmedMillisAgo = got.KeylessRecords, got.ConfirmedMillisAgo
				k.WriteError, k.PositionsPending = got.WriteError, got.PositionsPending
				k.Keys, k.CacheBytes = got.Keys, got.CacheBytes
				k.ExpandedBytes, k.Compaction = got.ExpandedBytes, got.Compaction
				k.StateBytes = got.StateBytes
				continue
			}
			if k.Error != "" {
				continue
			}
			markNotReported(k)
			if err != nil {
				k.Detail = err.Error()
			}
		}
	}
}

// addReplicas fills in each shard's replicas and in-sync replicas from the last status reports.
func (s *Peers) addReplicas(streams []admin.Stream) {
	st := s.Cluster.LastStatus()
	up := make(map[string]bool, len(st.Brokers))
	for i := range st.Brokers {
		up[st.Brokers[i].NodeID] = st.Brokers[i].Up
	}
	type holders struct{ all, inSync []string }
	groups := make(map[uint32]holders, len(st.Groups))
	for i := range st.Groups {
		var h holders
		for _, m := range st.Groups[i].Members {
			h.all = append(h.all, m.Node)
			if m.Voter && m.Up && m.CaughtUp && m.State == "" {
				h.inSync = append(h.inSync, m.Node)
			}
		}
		groups[st.Groups[i].ID] = h
	}
	for i := range streams {
		for j := range streams[i].Shards {
			k := &streams[i].Shards[j]
			switch {
			case k.Group != 0:
				k.Replicas, k.InSync = groups[k.Group].all, groups[k.Group].inSync
			case k.Owner != "":
				k.Replicas = []string{k.Owner}
				if up[k.Owner] && k.Error == "" {
					k.InSync = k.Replicas
				}
			}
		}
	}
}
