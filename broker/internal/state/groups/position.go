package groups

import (
	"felix.dev/felix/internal/format/groupformat"
	"felix.dev/felix/internal/format/shardstate"
)

// Position returns the header of a group that has the same settings, no pages and no dead letters, and continues at
// its first unfinished record or at end, whichever is lower. The handover of an ordered group starts again. A corrupt
// header is returned unchanged, so that the group's requests report it.
func Position(stored shardstate.Entry, end uint64) shardstate.Entry {
	v2 := groupformat.ParseHeader(stored.Value)
	if v2 == nil {
		v1 := groupformat.Upgrade(stored.Value, nil, new(groupformat.Header))
		if v1 == nil {
			return stored
		}
		g := group{exists: true, header: header{next: min(v1.Header.Cursor, end)}}
		return shardstate.Entry{Value: g.encodeV1().progress, Version: 1}
	}
	h, err := decodeHeader(stored.Value)
	if err != nil {
		return stored
	}
	h = header{
		next: min(v2.Cursor, end), lost: h.lost, unreported: h.unreported, horizon: h.horizon, compactedAtStart: h.compactedAtStart,
		settings: h.settings, controls: h.controls,
	}
	return shardstate.Entry{Value: h.encode(h.next), Version: 1}
}
