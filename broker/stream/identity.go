package stream

import "strings"

// RestoredPrefix begins the Identity.Incarnation of a stream that was restored from a backup.
const RestoredPrefix = "restored@"

// Identity distinguishes a shard from the same shard of another stream that had the same name. All brokers and relays
// that serve the shard report the same Identity.
type Identity struct {
	// Incarnation is empty if the identity is unknown.
	Incarnation string
	// First is the offset of the shard's first record. No control record precedes it.
	First uint64
}

// Restored reports whether the stream was restored from a backup, which preserves the offsets of the original records.
func (id Identity) Restored() bool { return strings.HasPrefix(id.Incarnation, RestoredPrefix) }

// Identifier is a Place that learns its Identity from another broker.
type Identifier interface {
	Identity() Identity
}

// Identity returns the identity of shard i, or the zero value if it is unknown.
func (s *Stream) Identity(i uint32) Identity {
	place, _ := s.Place(i)
	if p, ok := place.(Identifier); ok {
		return p.Identity()
	}
	if int64(i) >= int64(len(s.FirstOffsets)) {
		return Identity{}
	}
	return Identity{Incarnation: s.GroupIncarnation, First: s.FirstOffsets[i]}
}
