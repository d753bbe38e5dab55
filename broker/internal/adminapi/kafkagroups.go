package adminapi

import (
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/kafkagroups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// withKafkaGroups adds a shard's Kafka groups to the progress of its native groups, which is nil if this broker does not
// serve the shard. A native group hides a Kafka group that would be listed under the same name.
func withKafkaGroups(infos map[string]*wire.GroupInfo, shard *stream.Shard) map[string]*wire.GroupInfo {
	if infos == nil {
		return nil
	}
	for name, p := range kafkagroups.ListProgress(shard) {
		if name = admin.KafkaGroupPrefix + name; infos[name] == nil {
			infos[name] = &wire.GroupInfo{Committed: &p.Committed, Tail: p.Tail, Lag: p.Lag}
		}
	}
	return infos
}
