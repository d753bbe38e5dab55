package wire

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
)

// Constants of the message ID extension, described in docs/reference/wire-protocol.md.
const (
	// FeatureHiMessageIDs enables Attributes.ID in a publish, and FlagAckDuplicates in its response.
	FeatureHiMessageIDs FeaturesHi = 0x0000_8000
	// FlagAckDuplicates marks an ack that lists duplicates. It requires FlagAckOffset.
	FlagAckDuplicates Flags = 0x2000

	// MaxMessageID is the maximum length of a message ID in bytes.
	MaxMessageID = 255
	// MaxBatchIDs is the maximum number of message IDs in one batch.
	MaxBatchIDs = 1024

	// ReasonMessageID is the ErrorDetail.Reason of an error caused by a message ID.
	ReasonMessageID = "message_id"
)

// HasIDs reports whether the records have message IDs. In a valid batch, either all records have one or none has.
func (m Metadata) HasIDs() bool {
	var a Attributes
	for c := m.runs(); len(c.b) > 1 && c.invalidField == ""; c.readRun(&a) {
		if c.b[0]&runID != 0 || c.b[1] != 0 { // otherwise the run covers no records
			return c.b[0]&runID != 0
		}
	}
	return false
}

// IDs yields each message ID and the number of records that it covers.
func (m Metadata) IDs() iter.Seq2[[]byte, uint32] {
	return func(yield func([]byte, uint32) bool) {
		var a Attributes
		for c := m.runs(); c.more(); {
			if n, _ := c.readRun(&a); len(a.ID) > 0 && !yield(a.ID, n) {
				return
			}
		}
	}
}

// Keys yields the key of each run of records that has one.
func (m Metadata) Keys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var a Attributes
		for c := m.runs(); c.more(); {
			if c.readRun(&a); a.Keyed && !yield(a.Key) {
				return
			}
		}
	}
}

// MapIDs returns a copy of m in which each message ID is replaced by the result of f. It returns m if m is malformed.
func (m Metadata) MapIDs(f func(key, id []byte) []byte) Metadata {
	var a Attributes
	var base timeBase
	mapped := make(Metadata, 0, len(m))
	for c := m.runs(); len(c.b) > 0; {
		count, fields := c.readRun(&a)
		if c.invalidField != "" {
			return m
		}
		if len(a.ID) > 0 {
			a.ID = f(a.Key, a.ID)
		}
		mapped = mapped.appendRun(count, fields, &a, &base)
	}
	return mapped
}

// CheckIDs returns an error that wraps ErrMetadataLimit if m has too many message IDs, or one that is too long.
func (m Metadata) CheckIDs() error { return Records{Meta: m}.SummarizePublish(false).IDErr }

// Duplicate identifies consecutive records of a batch that were not stored, because the shard knew their message ID.
type Duplicate struct {
	Index, Count uint32 // the records' position in the batch
	Offset       uint64 // the offset of the first record that was stored with the ID
}

// Duplicates lists the duplicates of a batch in ascending order of Index.
type Duplicates []Duplicate

// Records returns the number of records that were duplicates.
func (ds Duplicates) Records() (n uint32) {
	for _, d := range ds {
		n += d.Count
	}
	return n
}

// Locate returns the offset of the batch's record at index, given the offset at which the stored records begin.
func (ds Duplicates) Locate(base uint64, index uint32) (offset uint64, duplicate bool) {
	stored := index
	for _, d := range ds {
		if index < d.Index {
			break
		}
		if index-d.Index < d.Count {
			return d.Offset + uint64(index-d.Index), true
		}
		stored -= d.Count
	}
	return base + uint64(stored), false
}

// EncodedDuplicates is the wire form of Duplicates. It is a string so that Ack is comparable.
type EncodedDuplicates string

// Decode returns the duplicates, or nil if e is empty or malformed.
func (e EncodedDuplicates) Decode() Duplicates {
	if e == "" {
		return nil
	}
	c := cursor{b: []byte(e)}
	ds, _ := c.readDuplicates()
	return ds
}

// Encode returns the wire form of ds.
func (ds Duplicates) Encode() EncodedDuplicates { return ds.EncodeWithShards(nil) }

// readDuplicates decodes the rest of the input, which must contain at least one duplicate.
func (c *cursor) readDuplicates() (ds Duplicates, shards DuplicateShards) {
	for end := uint64(0); c.invalidField == "" && (len(c.b) > 0 || ds == nil); {
		index, count := end+uint64(c.uvarint("duplicate index")), c.uvarint("duplicate count")
		if count == 0 { // a shard precedes the count
			if shards == nil {
				shards = make(DuplicateShards)
			}
			shards[uint32(index)], count = c.uvarint("duplicate shard"), c.uvarint("duplicate count")
		}
		offset, n := binary.Uvarint(c.b)
		if end = index + uint64(count); c.invalidField != "" || n <= 0 || count == 0 || end > math.MaxUint32 || len(ds) == MaxBatchIDs {
			c.invalidField = "duplicates"
			return nil, nil
		}
		c.b, ds = c.b[n:], append(ds, Duplicate{uint32(index), count, offset})
	}
	return ds, shards
}

// Without returns the records that are not duplicates, without their message IDs. Each duplicate must cover exactly the
// records of one ID. The result may alias r.
func (r Records) Without(ds Duplicates) Records { return r.without(ds, 0) }

// Except is like Without, but retains the message IDs.
func (r Records) Except(ds Duplicates) Records { return r.without(ds, runID) }

// without retains the message IDs if ids is runID.
func (r Records) without(ds Duplicates, ids byte) Records {
	out := Records{Count: r.Count - ds.Records(), Bytes: r.Bytes}
	if len(ds) > 0 {
		out.Bytes = nil
	}
	if out.Count == 0 {
		return out
	}
	var (
		a, run           Attributes
		runCount, at     uint32 // runCount is the number of records with the attributes in run that out.Meta lacks
		fields, inherits byte   // inherits marks the fields that carry over, and were set since the last retained run
		used             byte
		base             timeBase
		rest, copies     = r.Bytes, len(ds) > 0
	)
	for c := r.Meta.runs(); c.more(); {
		n, has := c.readRun(&a)
		inherits |= has & (runTime | runPublisher)
		records := rest
		for i := uint32(0); copies && i < n; i++ {
			_, rest, _ = cutRecord(rest, recordOverhead)
		}
		duplicate := n > 0 && len(ds) > 0 && ds[0].Index == at
		if at += n; duplicate {
			ds = ds[1:]
		}
		if duplicate || n == 0 {
			continue
		}
		if copies {
			out.Bytes = append(out.Bytes, records[:len(records)-len(rest)]...)
		}
		if runCount > 0 && (inherits|ids != 0 || a.Keyed != run.Keyed || !bytes.Equal(a.Key, run.Key) || !bytes.Equal(a.Headers, run.Headers) || !a.sameFields(&run)) {
			out.Meta, runCount = out.Meta.appendRun(runCount, fields, &run, &base), 0
		}
		if runCount == 0 {
			run, fields, inherits = a, has&(runKey|runHeaders|runExtended|ids)|inherits, 0
			used |= fields
		}
		runCount += n
	}
	if used == 0 {
		return Records{Count: out.Count, Bytes: out.Bytes}
	}
	out.Meta = out.Meta.appendRun(runCount, fields, &run, &base)
	return out
}
