package stream

import (
	"context"
	"encoding/binary"

	"felix.dev/felix/internal/format/shardstate"
)

// KnownIDs is the result of FindMessageIDs. Brokers exchange its JSON form.
type KnownIDs struct {
	// Offsets maps the index of each ID that the shard remembers to the offset of its first record.
	Offsets map[int]uint64 `json:"offsets,omitempty"`
	// Oldest is the offset below which the shard remembers no ID.
	Oldest uint64 `json:"oldest"`
}

// FindMessageIDs looks up the message IDs of keys that have moved to other shards.
func (s *Shard) FindMessageIDs(ctx context.Context, ids [][]byte) (KnownIDs, error) {
	view, err := s.ReadState(ctx)
	if err != nil {
		return KnownIDs{}, err
	}
	known := KnownIDs{Offsets: make(map[int]uint64), Oldest: view.Next}
	if oldest, ok := oldestIDBatch(view.State); ok && len(oldest.key) == 8 {
		known.Oldest = binary.BigEndian.Uint64([]byte(oldest.key))
	}
	for i, id := range ids {
		if original, ok := view.Get(shardstate.TableMessageIDs, hashID(id)); ok {
			known.Offsets[i] = original.Version
		}
	}
	return known, nil
}
