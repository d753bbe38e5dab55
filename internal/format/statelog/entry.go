package statelog

import (
	"encoding/binary"
	"fmt"
	"slices"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	entryHeaderLen = 8 + 8
	// An entry can exceed the size limit of a log record, so it is stored in fragments.
	fragmentBytes = 1 << 20
	flagFirst     = 1
	flagLast      = 2
)

// entry is the effect of a batch of commands.
type entry struct {
	revision uint64
	changes  []shardstate.Change
	records  []seglog.Record
}

// expanded returns records with plain frames, which readers of entries expect. The result may alias records.
func expanded(records []seglog.Record) (_ []seglog.Record, err error) {
	if !slices.ContainsFunc(records, func(r seglog.Record) bool { return r.Compressed }) {
		return records, nil
	}
	plain := make([]seglog.Record, len(records))
	for i := 0; i < len(records) && err == nil; i++ {
		plain[i], err = records[i].Expand()
	}
	return plain, err
}

func (e *entry) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, e.revision), 0)
	start := len(b)
	b = shardstate.AppendChanges(b, e.changes...)
	binary.BigEndian.PutUint64(b[start-8:], uint64(len(b)-start))
	return logpage.Append(b, e.records...)
}

func parseEntry(b []byte) (*entry, error) {
	if len(b) < entryHeaderLen || binary.BigEndian.Uint64(b[8:]) > uint64(len(b)-entryHeaderLen) {
		return nil, fmt.Errorf("%w: truncated log entry", shardstate.ErrCorrupt)
	}
	end := entryHeaderLen + binary.BigEndian.Uint64(b[8:])
	records, err := logpage.Parse(b[end:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", shardstate.ErrCorrupt, err)
	}
	changes, err := shardstate.ParseChanges(b[entryHeaderLen:end])
	return &entry{binary.BigEndian.Uint64(b), changes, records}, err
}

func splitFragments(b []byte, base uint64) (out []seglog.Record) {
	for flags := byte(flagFirst); len(b) > 0; flags, base = 0, base+1 {
		n := min(len(b), fragmentBytes)
		if n == len(b) {
			flags |= flagLast
		}
		frame := wire.BeginOffsetFrame(make([]byte, 0, wire.OffsetFrameOverhead+5+n), base, 1, 5+n)
		frame = append(append(binary.BigEndian.AppendUint32(frame, uint32(1+n)), flags), b[:n]...)
		out, b = append(out, seglog.Record{Kind: seglog.KindEvents, Base: base, Count: 1, Frame: frame}), b[n:]
	}
	return out
}
