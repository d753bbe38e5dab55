package stream

import (
	"context"
	"encoding/binary"
	"errors"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// MaxTrimHeaderBytes is the size limit of Trim.Headers. A trim with larger headers is rejected.
const MaxTrimHeaderBytes = 64 << 10

// These are the values of Error.Reason when Trim fails because, respectively, Before is beyond the next offset, the
// cluster does not support trims yet, or the write was not confirmed in time.
const (
	ReasonTrimPastTail = "trim_past_tail"
	ReasonHeadTrim     = "head_trim"
	ReasonTrimTimedOut = "trim_timed_out"
)

// Trim is a request to remove the records below Before, provided that the shard's next offset is Expected.
type Trim struct {
	Before, Expected uint64
	// Unconditional makes the trim apply whatever the shard's next offset is, so Expected is ignored.
	Unconditional bool
	// Headers are returned to subscribers that request a trimmed offset.
	Headers []byte
}

// Trimmed is the result of a trim.
type Trimmed struct {
	// Offset is the offset of the trim's control record, or nil if there was nothing to remove.
	Offset *uint64
	Oldest uint64
}

var errAlreadyTrimmed = errors.New("stream: the records are already removed")

// Trim durably removes the records below t.Before. Unless t.Unconditional is set, it fails if the shard's next offset
// is not t.Expected. It requires a Durable or Quorum shard that holds no atomic commits.
func (s *Shard) Trim(ctx context.Context, t Trim) (Trimmed, error) {
	expected := &t.Expected
	if t.Unconditional {
		if t.Before > s.Mark() { // another replica may have delivered the records
			if err := s.ConfirmMark(ctx); err != nil {
				return Trimmed{}, err
			}
		}
		expected, t.Expected = nil, s.Mark()
	}
	switch {
	case !s.hasHistory() || s.store.isRemote():
		return Trimmed{}, notDurableError()
	case t.Before > t.Expected:
		return Trimmed{}, invalidRequest(ReasonTrimPastTail, "cannot trim before offset %d, which is beyond the next offset %d", t.Before, t.Expected)
	case len(t.Headers) > MaxTrimHeaderBytes:
		return Trimmed{}, limitExceeded("the headers of a trim are limited to %d bytes, got %d", MaxTrimHeaderBytes, len(t.Headers))
	case t.Before <= s.Oldest(): // checked here, not in trimMachine, because the oldest offset can differ between replicas
		t.Before = 0
	}
	offset, err := s.writeIf(ctx, trimMachine, conditionalWrite{expected: expected, payload: append(binary.BigEndian.AppendUint64(nil, t.Before), t.Headers...)})
	if e, ok := errors.AsType[*Error](err); ok && e.Code == wire.CodeFeatureNotEnabled {
		e.Reason = ReasonHeadTrim
	} else if ok && e.Code == wire.CodeUnacknowledged {
		e.Reason = ReasonTrimTimedOut
	}
	switch {
	case errors.Is(err, errAlreadyTrimmed):
		return Trimmed{Oldest: s.Oldest()}, nil
	case err != nil:
		return Trimmed{}, err
	}
	return Trimmed{Offset: &offset, Oldest: s.Oldest()}, nil
}

var trimMachine = registerConditional(shardstate.MachineTrim, func(tx *shardstate.Tx, w conditionalWrite) (any, error) {
	if len(w.payload) < 8 {
		return nil, invalidRequest("", "malformed trim")
	}
	if _, ok := tx.Get(shardstate.TableShard, shardstate.KeyCommit); ok {
		return nil, &Error{Code: wire.CodeStreamHasCommits, Retry: wire.RetryFatal, Message: "a shard that holds commits cannot be trimmed; use retention instead"}
	}
	if err := w.checkOffset(tx); err != nil {
		return nil, err
	}
	before := binary.BigEndian.Uint64(w.payload)
	if last, _ := tx.Get(shardstate.TableShard, shardstate.KeyTrim); before <= last.Version {
		return nil, errAlreadyTrimmed
	}
	tx.Put(shardstate.TableShard, shardstate.KeyTrim, w.payload[8:], before)
	tx.AppendControl()
	return tx.Next(), nil
})

// TrimHeaders returns the headers of the newest trim, or nil if it had none. They must not be modified.
func (s *Shard) TrimHeaders() []byte {
	if e, _ := s.Tables().Get(shardstate.TableShard, shardstate.KeyTrim); len(e.Value) > 0 {
		return e.Value
	}
	return nil
}

// trimmedBefore returns the offset below which trims have removed the records. A trim into an offset gap
// removes the whole gap, because a copy of the log cannot begin inside a gap record.
func (s *Shard) trimmedBefore() uint64 {
	before := s.Tables().Trimmed()
	if before == 0 {
		return 0
	}
	if end, inside := s.gaps().End(before); inside {
		before = end
	}
	return min(before, s.Mark())
}
