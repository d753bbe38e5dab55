package status

import (
	"cmp"
	"math"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// setShardStatus sets the shard fields of a status. It lists the first MaxShardStatuses shards and summarizes all.
func setShardStatus(out *v1alpha1.FelixStreamStatus, s *admin.Stream) {
	out.Shards, out.ReplicationFactor, out.MaxBytes = nil, 0, nil
	if limit := cmp.Or(s.Spec.Cache.MaxBytes, s.Spec.Retention.MaxBytes); limit > 0 {
		out.MaxBytes = resource.NewQuantity(limit, resource.BinarySI)
	}
	summary := v1alpha1.ShardSummary{Total: int32(min(len(s.Shards), math.MaxInt32))}
	var bytes int64
	for i := range s.Shards {
		k := &s.Shards[i]
		bytes += k.LogBytes
		leader, inSync := shardLeader(k), shardInSync(k)
		if leader != "" || s.Spec.Durability == string(v1alpha1.DurabilityPostgres) && k.Error == "" {
			summary.Led++
		}
		if inSync {
			summary.InSync++
		}
		out.ReplicationFactor = max(out.ReplicationFactor, int32(len(k.Replicas)))
		if len(out.Shards) == v1alpha1.MaxShardStatuses {
			continue
		}
		shown := v1alpha1.ShardStatus{
			Shard: int32(k.Shard), Leader: leader, Replicas: slices.Sorted(slices.Values(k.Replicas)), InSync: int32(len(k.InSync)),
			FirstSeq: int64(k.OldestOffset), Bytes: k.LogBytes,
		}
		if k.NextOffset > 0 {
			shown.LastSeq = int64(k.NextOffset - 1)
		}
		out.Shards = append(out.Shards, shown)
	}
	out.ShardSummary = &summary
	out.Bytes = resource.NewQuantity(bytes, resource.BinarySI)
	if slices.ContainsFunc(s.Shards, admin.Shard.Unreported) {
		out.Bytes = nil // a smaller sum would suggest data loss
	}
}

// SameButNumbers reports whether two statuses differ only in offsets and byte counts. Those numbers change with every
// record, so the caller may defer writing such a status.
func SameButNumbers(a, b *v1alpha1.FelixStreamStatus) bool {
	return equalStatus(withoutNumbers(a), withoutNumbers(b))
}

// SameStream reports whether two FelixStream statuses are semantically equal, so that no status write is needed.
func SameStream(a, b *v1alpha1.FelixStreamStatus) bool { return equalStatus(a, b) }

func withoutNumbers(s *v1alpha1.FelixStreamStatus) *v1alpha1.FelixStreamStatus {
	out := s.DeepCopy()
	out.Bytes = nil
	for i := range out.Shards {
		out.Shards[i].FirstSeq, out.Shards[i].LastSeq, out.Shards[i].Bytes = 0, 0, 0
	}
	return out
}

// shardLeader returns the broker that accepts writes for a shard, or "" if there is none. Only Quorum shards have a
// Raft group, so a Group of 0 means no group here, not the metadata group.
func shardLeader(k *admin.Shard) string {
	if k.Group == 0 {
		return k.Owner
	}
	return k.Leader
}

func shardInSync(k *admin.Shard) bool {
	return k.Error == "" && len(k.InSync) >= len(k.Replicas)
}

// shardPlaced reports whether a shard is not being moved, and has an owner or the desired number of replicas.
func shardPlaced(k *admin.Shard, o StreamObservation) bool {
	if k.Moving != "" {
		return false
	}
	return k.Group == 0 && k.Owner != "" || k.Group != 0 && (len(k.Replicas) == 0 || len(k.Replicas) == o.Replicas)
}

// equalStatus compares statuses semantically, so the notation of a quantity does not matter.
func equalStatus(a, b *v1alpha1.FelixStreamStatus) bool { return equality.Semantic.DeepEqual(a, b) }
