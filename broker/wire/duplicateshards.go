package wire

import "encoding/binary"

// DuplicateShards maps the Index of each duplicate whose original is in an earlier shard of its key to that shard.
type DuplicateShards map[uint32]uint32

// EncodeWithShards is like Encode, but includes the shards. Only a client that has set PinShards.Exact can decode them.
func (ds Duplicates) EncodeWithShards(shards DuplicateShards) EncodedDuplicates {
	var dst []byte
	end := uint32(0)
	for _, d := range ds {
		dst = binary.AppendUvarint(dst, uint64(d.Index-end))
		if shard, ok := shards[d.Index]; ok {
			dst = binary.AppendUvarint(append(dst, 0), uint64(shard))
		}
		dst = binary.AppendUvarint(dst, uint64(d.Count))
		dst = binary.AppendUvarint(dst, d.Offset)
		end = d.Index + d.Count
	}
	return EncodedDuplicates(dst)
}

// Shards returns the shards that EncodeWithShards included, or nil if there are none.
func (e EncodedDuplicates) Shards() DuplicateShards {
	if e == "" {
		return nil
	}
	c := cursor{b: []byte(e)}
	_, shards := c.readDuplicates()
	return shards
}
