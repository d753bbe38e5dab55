package admin

import (
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardplan"
)

// growthWarnings warns if an update adds shards to a stream whose publishers choose shards themselves. With one shard, the
// broker cannot tell whether they agree.
func growthWarnings(before, updated *Stream) []string {
	placement := shardplan.Layout{Placements: &updated.Placements}.Placement()
	if before.Spec.Shards == 0 || updated.Spec.Shards <= before.Spec.Shards || placement&shardplan.Chosen == 0 {
		return nil
	}
	if updated.KeyWarning != "" {
		return []string{updated.KeyWarning}
	}
	if routing := updated.Spec.Routing; routing == wire.RoutingMurmur2.String() || routing == wire.RoutingCRC32.String() {
		return nil
	}
	return []string{"Kafka producers hash keys differently from other clients; if both write a key, " + shardplan.MixedAdvice}
}
