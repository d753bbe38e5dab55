package backup

import (
	"encoding/binary"
	"time"

	"felix.dev/felix/internal/shardstate"
)

// idTimeBytes is the size of the time that starts a value in TableMessageIDAges. See docs/internals/formats/state.md.
const idTimeBytes = 8

// renewMessageIDs restarts the lifetime of the message IDs among the entries. With their original age, they would expire
// before the restored groups repeat their last records.
func renewMessageIDs(entries []shardstate.Change, now time.Time) {
	for i := range entries {
		if c := &entries[i]; c.Table == shardstate.TableMessageIDAges && len(c.Value) >= idTimeBytes {
			c.Value = append(binary.BigEndian.AppendUint64(nil, uint64(now.UnixMicro())), c.Value[idTimeBytes:]...)
		}
	}
}
