package client

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"felix.dev/felix/broker/wire"
)

const (
	tagSeparator     = "@"
	horizonSeparator = "~"
	tagAlphabet      = "bcdfghjkmnpqrstv"
	tagLetters       = 8
	// maxCheckpointShards is above the shard count of any stream.
	maxCheckpointShards = 1 << 14
)

// Checkpoint is the progress of a subscription: the position and the Horizon of each shard, and the identity of the
// stream. Store it with the state that the events have changed, and pass it in SubscribeConfig.Checkpoint to continue.
// The zero value is no checkpoint.
//
// Its text form, such as "42~90,7@kqdmtbsh", is that of an event id of the HTTP API. Either can continue the other.
type Checkpoint struct{ text string }

// ParseCheckpoint parses the result of Checkpoint.String. It ignores surrounding white space and a byte order mark. An
// empty text is the zero value.
func ParseCheckpoint(text string) (Checkpoint, error) {
	cp := Checkpoint{strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(text), "\ufeff"))}
	if _, ok := cp.progress(); !ok {
		return Checkpoint{}, fmt.Errorf("felix: %.40q is not a checkpoint, which looks like 42~90,7@kqdmtbsh", cp.text)
	}
	return cp, nil
}

// IsZero reports whether cp is no checkpoint.
func (cp Checkpoint) IsZero() bool { return cp.text == "" }

// String returns the text form, which is empty for the zero value.
func (cp Checkpoint) String() string { return cp.text }

// MarshalText returns the text form.
func (cp Checkpoint) MarshalText() ([]byte, error) { return []byte(cp.text), nil }

// UnmarshalText is like ParseCheckpoint. After an error, cp is unchanged.
func (cp *Checkpoint) UnmarshalText(text []byte) error {
	parsed, err := ParseCheckpoint(string(text))
	if err == nil {
		*cp = parsed
	}
	return err
}

// progress is the content of a Checkpoint.
type progress struct {
	starts []Start // by shard; Earliest if the shard has not been read
	tag    string  // a result of tagOf
}

// tagOf returns tagSeparator and a digest of an incarnation, or "" if the incarnation is unknown.
func tagOf(incarnation string) string {
	if incarnation == "" {
		return ""
	}
	sum, tag := sha256.Sum256([]byte(incarnation)), []byte(tagSeparator)
	for _, b := range sum[:tagLetters] {
		tag = append(tag, tagAlphabet[int(b)%len(tagAlphabet)])
	}
	return string(tag)
}

func (cp Checkpoint) progress() (p progress, ok bool) {
	fields, letters, tagged := strings.Cut(cp.text, tagSeparator)
	if tagged && (len(letters) != tagLetters || strings.Trim(letters, tagAlphabet) != "") {
		return progress{}, false
	}
	p.tag = cp.text[len(fields):]
	for field := range strings.SplitSeq(fields, ",") {
		start, ok := parseStart(field, tagged)
		if !ok || len(p.starts) == maxCheckpointShards {
			return progress{}, false
		}
		p.starts = append(p.starts, start)
	}
	return p, true
}

// parseStart parses one shard's field. Only an offset without a horizon or a tag describes a subscriber that has read nothing.
func parseStart(field string, tagged bool) (_ Start, ok bool) {
	if field == "" {
		return Earliest(), true
	}
	field, suffix, hasHorizon := strings.Cut(field, horizonSeparator)
	offset, err := strconv.ParseUint(field, 10, 64)
	var horizon uint64
	if hasHorizon && err == nil {
		horizon, err = strconv.ParseUint(suffix, 10, 64)
	}
	if hasHorizon || tagged {
		return Resume(offset, wire.HorizonAt(horizon)), err == nil
	}
	return At(offset), err == nil
}

func (p progress) checkpoint() Checkpoint {
	var text []byte
	for shard, start := range p.starts {
		if shard > 0 {
			text = append(text, ',')
		}
		if start.kind != startAt {
			continue
		}
		text = strconv.AppendUint(text, start.offset, 10)
		if horizon := start.horizon.Offset(); horizon > start.offset || p.tag == "" && start.horizon != 0 {
			text = strconv.AppendUint(append(text, horizonSeparator...), horizon, 10)
		}
	}
	return Checkpoint{string(text) + p.tag}
}

// Checkpoint returns the value with which a subscription to the same shard continues after the last event returned. It is
// zero if the stream has no offsets.
func (s *Subscription) Checkpoint() Checkpoint {
	if !s.hasOffsets {
		return Checkpoint{}
	}
	tag := tagOf(s.Incarnation()) // load it first, so that a position in an earlier stream never has the new stream's tag
	return progress{[]Start{Resume(s.Position(), s.Horizon())}, tag}.checkpoint()
}

// Checkpoint returns the value with which SubscribeAll continues after the last event returned. It also advances past
// records that are omitted, so save it after ErrEndReached even if there was no event.
func (a *StreamSubscription) Checkpoint() Checkpoint {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := progress{make([]Start, a.plan.Shards()), tagOf(a.incarnation)}
	for shard := range a.plan.Shards() {
		at, r := a.plan.Position(shard), a.readers[shard]
		switch {
		case r != nil && r.open && a.plans(r):
			p.starts[shard] = Resume(at.Offset, r.horizon)
		case r != nil && r.open && isRestored(a.incarnation): // the reader has yet to resume in the restored stream
			p.starts[shard] = Resume(r.position, r.horizon)
		case at.Kind != wire.StartOffset:
			p.starts[shard] = Earliest()
		case int(shard) < len(a.cfg.Horizons):
			p.starts[shard] = Resume(at.Offset, a.cfg.Horizons[shard])
		default:
			p.starts[shard] = At(at.Offset)
		}
	}
	return p.checkpoint()
}
