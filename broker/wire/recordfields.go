package wire

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// Constants of the record fields extension, which adds null values, producer times and record sequences to Metadata.
// See docs/internals/formats/metadata.md.
const (
	// FeatureHiRecordFields enables these fields in publishes, events and pages. It also enables FlagPublishShard and
	// ShardBounds. It requires FeatureHiRecordMetadata.
	FeatureHiRecordFields FeaturesHi = 0x0000_0800
	// FlagPublishShard marks a publish frame that names its shard. It reuses a bit of event frames.
	FlagPublishShard Flags = 0x0800
)

// Bits of the options byte, which follows if a run has runOptions.
const (
	optionNull        = 1 << iota // the value is null
	optionNullHeaders             // a mask of the null header values follows
	optionSequenced               // the batch has a record sequence
	optionPipelined               // the batch must not be the first that a shard stores for its producer

	sequenceOptions = optionSequenced | optionPipelined
	knownOptions    = optionNull | optionNullHeaders | sequenceOptions
)

// maxTimeDelta is the limit below which an encoded delta is shorter than an absolute time.
const maxTimeDelta = 1<<56 - 1

// HasFields reports whether the record has a null value, a null header value or a producer time.
func (a *Attributes) HasFields() bool { return a.fieldBits() != 0 }

func (a *Attributes) fieldBits() (fields byte) {
	if a.HasProducerTime {
		fields = runProducerTime
	}
	if a.Null || a.NullHeaders != 0 {
		fields |= runOptions
	}
	return fields
}

func (a *Attributes) sameFields(b *Attributes) bool {
	return a.Null == b.Null && a.NullHeaders == b.NullHeaders && a.HasProducerTime == b.HasProducerTime && a.ProducerTime == b.ProducerTime
}

// RecordFields is the JSON form of a record's nulls and producer time. It requires FeatureHiRecordFields.
type RecordFields struct {
	Null         bool   `json:"null,omitempty"`
	NullHeaders  uint64 `json:"null_headers,omitempty"`
	ProducerTime *int64 `json:"producer_time_ms,omitempty"`
}

// Fields returns the record's nulls and producer time.
func (a *Attributes) Fields() RecordFields {
	f := RecordFields{Null: a.Null, NullHeaders: a.NullHeaders}
	if a.HasProducerTime {
		f.ProducerTime = new(a.ProducerTime)
	}
	return f
}

// SetFields replaces the record's nulls and producer time.
func (a *Attributes) SetFields(f RecordFields) {
	a.Null, a.NullHeaders, a.HasProducerTime, a.ProducerTime = f.Null, f.NullHeaders, f.ProducerTime != nil, 0
	if a.HasProducerTime {
		a.ProducerTime = *f.ProducerTime
	}
}

// timeBase is the latest producer time of a Metadata, to which the next one is relative. The first time is absolute, so
// two Metadata values can be concatenated.
type timeBase struct {
	millis int64
	set    bool
}

// appendFields appends the part of a run that a.fieldBits announces.
func (m Metadata) appendFields(fields byte, a *Attributes, base *timeBase) Metadata {
	if fields&runProducerTime != 0 {
		delta := a.ProducerTime - base.millis
		if zigzag := uint64(delta<<1 ^ delta>>63); base.set && zigzag < maxTimeDelta {
			m = binary.AppendUvarint(m, zigzag+1)
		} else {
			m = binary.BigEndian.AppendUint64(append(m, 0), uint64(a.ProducerTime))
		}
		*base = timeBase{a.ProducerTime, true}
	}
	if fields&runOptions == 0 {
		return m
	}
	var options byte
	if a.Null {
		options = optionNull
	}
	if a.NullHeaders == 0 {
		return append(m, options)
	}
	return binary.AppendUvarint(append(m, options|optionNullHeaders), a.NullHeaders)
}

// readFields decodes the output of appendFields, or a sequence marker, for a run of count records.
func (c *runCursor) readFields(count uint32, fields byte, a *Attributes) {
	if fields&runProducerTime != 0 {
		switch v := c.uvarint64("producer time"); {
		case count == 0 || v != 0 && !c.base.set:
			c.invalidField = "producer time"
		case v == 0:
			c.base = timeBase{int64(c.u64("producer time")), true}
		default:
			c.base.millis += int64((v-1)>>1) ^ -int64((v-1)&1)
		}
		a.HasProducerTime, a.ProducerTime = true, c.base.millis
	}
	if fields&runOptions == 0 {
		return
	}
	options := c.u8("options")
	a.Null = options&optionNull != 0
	if options&optionNullHeaders != 0 {
		a.NullHeaders = c.uvarint64("null headers")
	}
	if count == 0 {
		c.sequence = options
	}
	if options&^knownOptions != 0 || count == 0 && options&^optionPipelined != optionSequenced || count > 0 && options&sequenceOptions != 0 {
		c.invalidField = "options"
	}
}

func (c *cursor) uvarint64(field string) uint64 {
	if b := c.b; len(b) > 0 && b[0] < 0x80 && c.invalidField == "" { // most time deltas have one byte
		c.b = b[1:]
		return uint64(b[0])
	}
	v, n := binary.Uvarint(c.b)
	if c.invalidField == "" && n <= 0 {
		c.invalidField = field
	}
	if c.take(n, field) == nil {
		return 0
	}
	return v
}

// HasFields reports whether m requires FeatureHiRecordFields.
func (m Metadata) HasFields() bool {
	var a Attributes
	for c := m.runs(); c.more(); {
		if _, fields := c.readRun(&a); fields&runExtended != 0 {
			return true
		}
	}
	return false
}

// checkNulls verifies that every null value and null header value of r is empty.
func (r Records) checkNulls() error {
	attributes := r.Meta.Reader(0)
	for _, payload := range r.All() {
		a := attributes.Next()
		if a.Null && len(payload) > 0 {
			return errors.New("a record with a null value has a payload")
		}
		if a.NullHeaders == 0 {
			continue
		}
		i := 0
		for _, value := range a.Headers.All() {
			if a.NullHeaders>>i&1 != 0 && len(value) > 0 {
				return errors.New("a null header has a value")
			}
			i++
		}
		if bits.Len64(a.NullHeaders) > i {
			return errors.New("a header that is marked as null does not exist")
		}
	}
	return nil
}

// Sequencing selects the rule by which a shard deduplicates an idempotent batch.
type Sequencing uint8

const (
	// BatchSequence numbers a producer's batches from 0. It is the default.
	BatchSequence Sequencing = 0
	// RecordSequence is Kafka's rule. The batch's sequence is the result of PackRecordSequence.
	RecordSequence Sequencing = optionSequenced
	// PipelinedRecordSequence is like RecordSequence, for a batch that follows an unacknowledged one. A shard that does
	// not know the producer rejects the batch, which would otherwise overtake its predecessor.
	PipelinedRecordSequence Sequencing = optionSequenced | optionPipelined
)

// MaxRecordSequence is the highest record sequence number. The next one is 0.
const MaxRecordSequence = 1<<31 - 1

// PackRecordSequence returns the sequence of a batch, given its producer's epoch and the number of its first record.
func PackRecordSequence(epoch uint16, first uint32) uint64 { return uint64(epoch)<<32 | uint64(first) }

// UnpackRecordSequence reverses PackRecordSequence. ok is false if a part is out of range.
func UnpackRecordSequence(sequence uint64) (epoch uint16, first uint32, ok bool) {
	epoch, first = uint16(sequence>>32), uint32(sequence)&MaxRecordSequence
	return epoch, first, PackRecordSequence(epoch, first) == sequence
}

// WithSequencing returns r with a copy of its metadata that selects s, which must not be BatchSequence.
func (r Records) WithSequencing(s Sequencing) Records {
	marker := [...]byte{runOptions, 0, byte(s)}
	meta := append(make(Metadata, 0, len(marker)+len(r.Meta)), marker[:]...)
	if len(r.Meta) == 0 {
		meta = meta.Append(r.Count, Attributes{})
	}
	r.Meta = append(meta, r.Meta...)
	return r
}

// Sequencing returns the rule that m selects. Only the runs before the first record count.
func (m Metadata) Sequencing() Sequencing {
	var a Attributes
	c := m.runs()
	for c.more() && len(c.b) > 1 && c.b[1] == 0 {
		c.readRun(&a)
	}
	return Sequencing(c.sequence)
}
