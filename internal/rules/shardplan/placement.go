package shardplan

import (
	"slices"

	"felix.dev/felix/broker/wire"
)

// Placement is a set of facts about how publishers have selected the shards of a stream's keys. It is empty for a Routed
// stream, and only grows. The values are stored in the catalog and sent to clients.
type Placement uint32

// These facts add shards to those that the stream's routing selects for a key. They are recorded before the write.
const (
	byMurmur2 Placement = 1 << iota
	byCRC32
	byFNV1a
	// Anywhere means that a key can be in any shard, usually because no hash explains some record.
	Anywhere
	// Unknown means that some writes were not examined, so that a key can be in any shard.
	Unknown
)

// These facts add no shards, so a publish does not fail if they cannot be recorded.
const (
	// Chosen means that a publisher has selected a key's shard itself.
	Chosen Placement = 1 << (iota + 8)
	// Pinned means that a publisher used the stream's routing, but could not follow an addition of shards.
	Pinned
	// Each of these means that the hash does not explain some record's shard.
	notRouting
	notMurmur2
	notCRC32
	notFNV1a
	// Each of these means that the hash does not explain some record's shard with the count of the record's epoch.
	inexactRouting
	inexactMurmur2
	inexactCRC32
	inexactFNV1a

	allInexact = inexactRouting | inexactMurmur2 | inexactCRC32 | inexactFNV1a
	notAnyHash = notRouting | notMurmur2 | notCRC32 | notFNV1a
	advisory   = Chosen | Pinned | allInexact | notAnyHash
)

// AddsShards reports whether p has a fact without which a subscriber could miss records.
func (p Placement) AddsShards() bool { return p&^advisory != 0 }

// Unbounded reports whether a key can be in any shard.
func (p Placement) Unbounded() bool { return p&^(advisory|byMurmur2|byCRC32|byFNV1a) != 0 }

// Mixed reports whether no single hash explains all records.
func (p Placement) Mixed() bool { return p&notAnyHash == notAnyHash }

// Spread reports whether publishers are known to have disagreed about the shards of keys within an epoch.
func (p Placement) Spread() bool { return p&allInexact == allInexact }

// Placement returns all facts of the layout.
func (l Layout) Placement() (p Placement) {
	if l.Routed {
		return 0
	}
	if l.Placements != nil {
		for _, step := range *l.Placements {
			p |= Placement(step.Flags)
		}
	}
	if p == 0 {
		return Unknown
	}
	return p
}

// placements returns the steps by which the layout gained its facts.
func (l Layout) placements() []wire.KeyPlacement {
	switch {
	case l.Routed:
		return nil
	case l.Placements != nil && len(*l.Placements) > 0:
		return *l.Placements
	case l.RoutedTails != nil:
		return []wire.KeyPlacement{{Flags: uint32(Unknown), Tails: *l.RoutedTails}}
	}
	return []wire.KeyPlacement{{Flags: uint32(Unknown)}}
}

// WithPlacement returns l with the facts of p. Those that are new apply from the tails on, which may be nil.
func (l Layout) WithPlacement(p Placement, tails *[]uint64) Layout {
	if p &^= l.Placement(); p == 0 {
		return l
	}
	step := wire.KeyPlacement{Flags: uint32(p)}
	if tails != nil && (l.Routed || p.AddsShards()) {
		step.Tails = *tails
	}
	l.Placements = new(append(slices.Clip(l.placements()), step))
	l.Routed = false
	return l
}

// WithPlacementsOf returns l with the facts of another layout of the same stream.
func (l Layout) WithPlacementsOf(other Layout) Layout {
	if l.Routed {
		l.Routed, l.RoutedTails, l.Placements = other.Routed, other.RoutedTails, other.Placements
		return l
	}
	for _, step := range other.placements() {
		l = l.WithPlacement(Placement(step.Flags), &step.Tails)
	}
	return l
}

// NeedsConfirmation reports whether newer facts could add shards or gaps to a replay. It is false for a stream that is
// not Routed and has no recorded facts.
func (l Layout) NeedsConfirmation() bool {
	p := l.Placement()
	return !p.Unbounded() || l.Placements != nil && !p.Spread()
}

// KeysSpanShards reports whether a key can have records in several shards.
func (l Layout) KeysSpanShards() bool { return l.Shards > 1 && (!l.Routed || len(l.History) > 0) }

// MixedWarning describes a Mixed placement to users.
const MixedWarning = "publishers hash keys differently, so " + MixedAdvice

// MixedAdvice tells users what follows from a Mixed placement, and how to avoid it.
const MixedAdvice = "Kafka consumers and ordered groups can see a key in several shards and out of order; " +
	"to prevent that, use a stream with the routing of your Kafka producers (murmur2 for Java, crc32 for librdkafka)"

// NeedsRanks reports whether only a merge by Rank puts a key's stored records in order. Otherwise barriers suffice, or
// the broker is too old to tell.
func (l Layout) NeedsRanks() bool {
	return !l.Routed && l.Shards > 1 && (l.Epoch != 0 || len(l.History) > 0)
}
