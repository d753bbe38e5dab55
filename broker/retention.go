package broker

import (
	"log/slog"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/seglog"
)

// shardRetention returns one shard's share of a stream's retention limits.
func shardRetention(spec *catalog.StreamSpec) seglog.Retention {
	r := seglog.Retention{MaxAge: spec.Retention.MaxAge}
	if spec.Retention.MaxBytes > 0 {
		r.MaxBytes = perShard(spec.Retention.MaxBytes, spec.Shards)
		r.KeepAll = spec.Retention.OnFull == catalog.RejectNew
	}
	return r
}

// retain applies a stream's retention limits to a shard with an unreplicated log.
func (k *openShard) retain(spec *catalog.StreamSpec) {
	if k.segments == nil {
		return
	}
	log := k.health.log
	k.Retain(k.segments, shardRetention(spec), func(err error) {
		log.Warn("failed to apply retention; retrying periodically", slog.Any("error", err))
	})
}

// appliesInPlace reports whether a stream's shards can stay open across a change of its spec.
func appliesInPlace(have, want catalog.StreamSpec) bool {
	have.Shards = want.Shards
	if have.Durability != catalog.Memory && have.Durability != catalog.Postgres {
		have.Retention = want.Retention
	}
	return have == want
}
