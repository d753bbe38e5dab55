package wire

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// FeatureHiKafkaRouting is offered by a client that supports RoutingMurmur2 and RoutingCRC32. It is a protocol extension.
const FeatureHiKafkaRouting FeaturesHi = 0x0004_0000

// Routing is the method that maps keys to shards. A stream's routing never changes.
type Routing uint8

// Routing methods. RoutingModulo is the default.
const (
	RoutingModulo Routing = iota
	RoutingJump
	// RoutingMurmur2 matches the default partitioner of Kafka's Java client, franz-go and KafkaJS.
	RoutingMurmur2
	// RoutingCRC32 matches the default partitioner of librdkafka.
	RoutingCRC32
)

// IsKafka reports whether the method is the partitioner of a Kafka client. Those require format version 9.
func (r Routing) IsKafka() bool { return r == RoutingMurmur2 || r == RoutingCRC32 }

func (r Routing) String() string {
	switch r {
	case RoutingModulo:
		return "modulo"
	case RoutingJump:
		return "jump_hash"
	case RoutingMurmur2:
		return "murmur2"
	case RoutingCRC32:
		return "crc32"
	}
	return fmt.Sprintf("routing_%d", uint8(r))
}

// MarshalText returns the method's JSON name.
func (r Routing) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses a method's JSON name. It rejects an unknown method, because a fallback would send keys to the
// wrong shards.
func (r *Routing) UnmarshalText(b []byte) error {
	switch string(b) {
	case "modulo":
		*r = RoutingModulo
	case "jump_hash":
		*r = RoutingJump
	case "murmur2":
		*r = RoutingMurmur2
	case "crc32":
		*r = RoutingCRC32
	default:
		return fmt.Errorf("%w: unknown routing %q", ErrMalformed, b)
	}
	return nil
}

// ShardOf returns the shard of a key, which may be empty. It returns 0 if keyed is false.
func ShardOf(key []byte, keyed bool, shards uint32, routing Routing) uint32 {
	if !keyed || shards <= 1 {
		return 0
	}
	return shardOfHash(keyHash(key, routing), shards, routing)
}

func keyHash(key []byte, routing Routing) uint64 {
	switch routing {
	case RoutingMurmur2:
		return uint64(murmur2(key) & math.MaxInt32)
	case RoutingCRC32:
		return uint64(crc32IEEE(key))
	default:
		return mixHash(fnv1a64(key))
	}
}

// crc32IEEE equals crc32.ChecksumIEEE, which would move the keys of all callers of ShardOf to the heap.
func crc32IEEE(key []byte) uint32 {
	h := ^uint32(0)
	for _, b := range key {
		h = crc32.IEEETable[byte(h)^b] ^ h>>8
	}
	return ^h
}

// murmur2 is the 32-bit MurmurHash2 with Kafka's seed.
func murmur2(key []byte) uint32 {
	const seed, multiplier = 0x9747b28c, 0x5bd1e995
	h := seed ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		word := binary.LittleEndian.Uint32(key) * multiplier
		h = h*multiplier ^ (word^word>>24)*multiplier
	}
	for i, b := range key {
		h ^= uint32(b) << (8 * i)
	}
	if len(key) > 0 {
		h *= multiplier
	}
	h = (h ^ h>>13) * multiplier
	return h ^ h>>15
}

func shardOfHash(h uint64, shards uint32, routing Routing) uint32 {
	if routing == RoutingJump {
		return jumpHash(h, shards)
	}
	return uint32(h % uint64(shards))
}

func fnv1a64(key []byte) uint64 {
	h := uint64(0xcbf29ce484222325)
	for _, b := range key {
		h ^= uint64(b)
		h *= 0x100000001b3
	}
	return h
}

// mixHash mixes the bits of a hash, because the low bits of FNV are poorly distributed.
func mixHash(h uint64) uint64 {
	h ^= h >> 30
	h *= 0xbf58476d1ce4e5b9
	h ^= h >> 27
	h *= 0x94d049bb133111eb
	h ^= h >> 31
	return h
}

// jumpHash is the jump consistent hash of Lamping and Veach.
func jumpHash(k uint64, n uint32) uint32 {
	b, j := int64(-1), int64(0)
	for j < int64(n) {
		b = j
		k = k*2862933555777941757 + 1
		j = int64(float64(b+1) * (float64(1<<31) / float64((k>>33)+1)))
	}
	return uint32(b)
}
