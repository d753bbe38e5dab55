package stream

import (
	"context"
	"encoding/binary"
	"fmt"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/codec"
	"felix.dev/felix/internal/format/shardstate"
)

// OffsetMismatchError rejects a conditional write. Nothing was written.
type OffsetMismatchError struct {
	// Tail is the offset that the write would have received.
	Tail uint64
}

func (e *OffsetMismatchError) Error() string {
	return fmt.Sprintf("stream: the shard's next offset is %d, not the expected offset", e.Tail)
}

// ConditionalPublish is a batch that is appended only at the offset Expected.
type ConditionalPublish struct {
	Records  wire.Records
	Expected uint64
	// Key, which may be nil, is stored with records that have no metadata of their own. Publisher is stored with all.
	Key       []byte
	Publisher string
	Epoch     uint32 // see Publish.Epoch
}

// PublishIf appends the batch only if the shard's next offset is p.Expected, and returns the batch's first offset.
// Otherwise it writes nothing and returns an *OffsetMismatchError.
func (s *Shard) PublishIf(ctx context.Context, p ConditionalPublish) (uint64, error) {
	if p.Records.Count == 0 {
		return 0, invalidRequest("", "a conditional publish needs at least one record")
	}
	records := withOrigin(p.Records, wire.Attributes{Key: p.Key}, p.Publisher)
	return s.writeIf(ctx, publishIfMachine, conditionalWrite{expected: &p.Expected, records: records, epoch: p.Epoch})
}

var publishIfMachine = registerConditional(shardstate.MachinePublishIf, func(tx *shardstate.Tx, w conditionalWrite) (any, error) {
	if err := w.checkOffset(tx); err != nil {
		return nil, err
	}
	return tx.SetRecords(w.records), nil
})

// withOrigin adds the publisher to r's metadata. If r has no metadata, it also adds the key and headers of a.
func withOrigin(r wire.Records, a wire.Attributes, publisher string) wire.Records {
	switch {
	case len(r.Meta) == 0 && (a.Key != nil || len(a.Headers) > 0 || publisher != ""):
		a.Keyed, a.Publisher = a.Key != nil, []byte(publisher)
		r.Meta = r.Meta.Append(r.Count, a)
	case publisher != "":
		r.Meta = append(wire.Metadata(nil).Append(0, wire.Attributes{Publisher: []byte(publisher)}), r.Meta...)
	}
	return r
}

// conditionalWrite is the command of a commit, a conditional publish or a trim.
type conditionalWrite struct {
	expected *uint64
	records  wire.Records
	payload  []byte // additional command data, in a format that the state machine defines
	epoch    uint32 // becomes the Epoch of the command
}

const (
	conditionalHeaderBytes = 1 + 8 + 4
	flagExpected           = 1
	flagRecordMeta         = 2
)

func (w *conditionalWrite) encode() []byte {
	b := make([]byte, conditionalHeaderBytes, conditionalHeaderBytes+binary.MaxVarintLen32+len(w.payload)+w.records.Size())
	if w.expected != nil {
		b[0] |= flagExpected
		binary.BigEndian.PutUint64(b[1:], *w.expected)
	}
	if len(w.records.Meta) > 0 {
		b[0] |= flagRecordMeta
	}
	binary.BigEndian.PutUint32(b[9:], w.records.Count)
	return w.records.AppendRegion(codec.AppendField(b, w.payload))
}

// payloadOf returns the payload of an encoded conditionalWrite, or nil if the command is truncated.
func payloadOf(command []byte) []byte {
	payload, _, _ := codec.CutField(command[min(conditionalHeaderBytes, len(command)):])
	return payload
}

func registerConditional(id shardstate.MachineID, run func(*shardstate.Tx, conditionalWrite) (any, error)) shardstate.MachineID {
	return shardstate.Register(id, func(tx *shardstate.Tx, b []byte) (any, error) {
		rest, region, ok := codec.CutField(b[min(conditionalHeaderBytes, len(b)):])
		if !ok {
			return nil, invalidRequest("", "truncated command")
		}
		records, err := wire.ParseRegion(binary.BigEndian.Uint32(b[9:]), region, b[0]&flagRecordMeta != 0)
		if err != nil {
			return nil, invalidRequest("", "%v", err)
		}
		w := conditionalWrite{records: records, payload: rest}
		if b[0]&flagExpected != 0 {
			w.expected = new(binary.BigEndian.Uint64(b[1:]))
		}
		return run(tx, w)
	})
}

func (w *conditionalWrite) checkOffset(tx *shardstate.Tx) error {
	if w.expected != nil && *w.expected != tx.Next() {
		return &OffsetMismatchError{Tail: tx.Next()}
	}
	return nil
}

// writeIf executes a conditional write on the given state machine and returns the resulting offset.
func (s *Shard) writeIf(ctx context.Context, machine shardstate.MachineID, w conditionalWrite) (uint64, error) {
	if !s.hasHistory() {
		return 0, noHistoryError()
	}
	result, err := s.Execute(ctx, shardstate.Command{Machine: machine, Appends: true, Epoch: w.epoch, Data: w.encode()})
	offset, _ := result.(uint64)
	return offset, err
}
