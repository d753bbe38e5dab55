package client

import "felix.dev/felix/broker/wire"

// Routing is the method that maps keys to shards. A stream's routing never changes.
type Routing = wire.Routing

// The values of Shards.Routing.
const (
	RoutingModulo = wire.RoutingModulo
	RoutingJump   = wire.RoutingJump
	// RoutingMurmur2 matches the default partitioner of Kafka's Java client, franz-go and KafkaJS.
	RoutingMurmur2 = wire.RoutingMurmur2
	// RoutingCRC32 matches the default partitioner of librdkafka.
	RoutingCRC32 = wire.RoutingCRC32
)

// ShardOf returns the shard that stores records with the given key. The result can change when shards are added.
func (s Shards) ShardOf(key []byte) uint32 { return wire.ShardOf(key, true, s.Count, s.Routing) }
