package wire

import (
	"encoding/json"
	"fmt"
)

// StartKind is the kind of a start position.
type StartKind uint8

// Kinds of start position. StartLatest is the default.
const (
	StartLatest   StartKind = iota // only new records
	StartEarliest                  // the oldest record retained
	StartOffset                    // exactly at Start.Offset
	// StartLast starts at the last Start.Offset records that match the subscription's filter. It has no JSON form; see
	// Subscribe.Last.
	StartLast
)

// Start is the start position of a subscription or consumer group.
type Start struct {
	Kind   StartKind
	Offset uint64 // the first offset, if Kind is StartOffset
	// Horizon is set if a subscriber resumes at Offset. It has no JSON form; see Subscribe.Horizon.
	Horizon Horizon
}

// StartAt returns the position that starts with the record at the given offset.
func StartAt(offset uint64) Start { return Start{Kind: StartOffset, Offset: offset} }

// StartAtLast returns the position of the last n matching records, or of all of them if there are fewer.
func StartAtLast(n uint32) Start { return Start{Kind: StartLast, Offset: uint64(n)} }

// Last returns the number of records that a StartLast position starts with, and 0 for other kinds.
func (s Start) Last() uint64 {
	if s.Kind != StartLast {
		return 0
	}
	return s.Offset
}

func (s Start) String() string {
	switch s.Kind {
	case StartEarliest:
		return "earliest"
	case StartOffset:
		return fmt.Sprintf("offset %d", s.Offset)
	case StartLast:
		return fmt.Sprintf("last %d", s.Offset)
	case StartLatest:
	}
	return "latest"
}

type startOffset struct {
	Offset uint64 `json:"offset"`
}

// MarshalJSON encodes s as "latest", "earliest" or {"offset":n}.
func (s Start) MarshalJSON() ([]byte, error) {
	if s.Kind == StartOffset {
		return json.Marshal(startOffset{Offset: s.Offset})
	}
	return json.Marshal(s.String())
}

// UnmarshalJSON decodes the output of MarshalJSON, and rejects anything else.
func (s *Start) UnmarshalJSON(b []byte) error {
	name, data, err := decodeTaggedUnion(b)
	if err != nil {
		return err
	}
	hasData := string(data) != "null"
	switch {
	case name == "latest" && !hasData:
		*s = Start{}
	case name == "earliest" && !hasData:
		*s = Start{Kind: StartEarliest}
	case name == "offset" && hasData:
		*s = Start{Kind: StartOffset}
		return json.Unmarshal(data, &s.Offset)
	default:
		return fmt.Errorf("%w: unknown start %q", ErrMalformed, name)
	}
	return nil
}
