package logpage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

const (
	headerLen   = 1 + 1 + 4 + 8 + 8 + 4
	producerLen = 8 + 8

	flagProducer   = 1
	flagCompressed = 2

	// TargetBytes is the size at which Fit ends a page. A page exceeds it only if its first record does.
	TargetBytes = 1 << 20
	// MaxBytes is the size of a page that contains one record of the maximum size. It also limits the expanded size
	// of an imported page.
	MaxBytes = headerLen + producerLen + wire.HeaderLen + wire.MaxPayload
)

var errTruncated = errors.New("truncated record")

// Fit returns how many of the first records fit in one page. The first record always counts, however large.
func Fit(records []seglog.Record) int {
	size, expanded := 0, 0
	for i := range records {
		size += headerLen + producerLen + len(records[i].Frame)
		expanded += records[i].ExpandedSize()
		if i > 0 && (size > TargetBytes || expanded > MaxBytes) {
			return i
		}
	}
	return len(records)
}

// Append appends the encoding of records to b.
func Append(b []byte, records ...seglog.Record) []byte {
	size := 0
	for i := range records {
		size += headerLen + len(records[i].Frame)
		if records[i].HasProducer {
			size += producerLen
		}
	}
	b = slices.Grow(b, size)
	for i := range records {
		r := &records[i]
		flags := byte(0)
		if r.HasProducer {
			flags = flagProducer
		}
		if r.Compressed {
			flags |= flagCompressed
		}
		b = append(b, byte(r.Kind), flags)
		b = binary.BigEndian.AppendUint32(b, r.Count)
		b = binary.BigEndian.AppendUint64(b, r.Base)
		b = binary.BigEndian.AppendUint64(b, uint64(r.TimeMicros))
		b = binary.BigEndian.AppendUint32(b, uint32(len(r.Frame)))
		if r.HasProducer {
			b = binary.BigEndian.AppendUint64(b, r.Producer)
			b = binary.BigEndian.AppendUint64(b, r.Sequence)
		}
		b = append(b, r.Frame...)
	}
	return b
}

// Parse decodes records and verifies that they are contiguous and that a log can store and
// deliver them. Their frames alias b.
func Parse(b []byte) ([]seglog.Record, error) {
	var records []seglog.Record
	for len(b) > 0 {
		r, rest, err := cutRecord(b)
		if err == nil {
			err = validate(&r)
		}
		if n := len(records); err == nil && n > 0 && records[n-1].Next() != r.Base {
			err = fmt.Errorf("offset %d follows offset %d", r.Base, records[n-1].Next()-1)
		}
		if err != nil {
			return nil, fmt.Errorf("record %d of the page: %w", len(records), err)
		}
		records, b = append(records, r), rest
	}
	return records, nil
}

// Split decodes records that the caller trusts, without validating or decompressing them. Their frames alias b.
func Split(b []byte) (records []seglog.Record, _ error) {
	for len(b) > 0 {
		r, rest, err := cutRecord(b)
		if err != nil {
			return nil, err
		}
		records, b = append(records, r), rest
	}
	return records, nil
}

// Events returns the events of a record, and decompresses them if necessary. A control record has none.
// The caller must unpack a sparse record first.
func Events(r *seglog.Record) (wire.Records, error) {
	if r.Kind == seglog.KindSparse {
		return wire.Records{}, errors.New("the events of a sparse record are not contiguous")
	}
	if r.Kind != seglog.KindEvents {
		return wire.Records{}, nil
	}
	plain, err := r.Expand()
	if err != nil {
		return wire.Records{}, err
	}
	if len(plain.Frame) < wire.OffsetFrameOverhead {
		return wire.Records{}, errTruncated
	}
	return wire.FrameRecords(plain.Frame)
}

func cutRecord(b []byte) (r seglog.Record, rest []byte, err error) {
	if len(b) < headerLen {
		return r, nil, errTruncated
	}
	if b[1]&^(flagProducer|flagCompressed) != 0 {
		return r, nil, fmt.Errorf("unknown flags %#x", b[1])
	}
	r = seglog.Record{
		Kind: seglog.Kind(b[0]), HasProducer: b[1]&flagProducer != 0, Compressed: b[1]&flagCompressed != 0,
		Count: binary.BigEndian.Uint32(b[2:]), Base: binary.BigEndian.Uint64(b[6:]), TimeMicros: int64(binary.BigEndian.Uint64(b[14:])),
	}
	n := uint64(binary.BigEndian.Uint32(b[22:]))
	b = b[headerLen:]
	if r.HasProducer {
		if len(b) < producerLen {
			return r, nil, errTruncated
		}
		r.Producer, r.Sequence, b = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), b[producerLen:]
	}
	if n > uint64(len(b)) {
		return r, nil, errTruncated
	}
	r.Frame = b[:n:n]
	return r, b[n:], nil
}

func validate(r *seglog.Record) error {
	if r.Count == 0 || r.ExpandedSize() > wire.OffsetFrameOverhead+wire.MaxRecordsBytes {
		return fmt.Errorf("invalid size: %d offsets in %d bytes", r.Count, r.ExpandedSize())
	}
	if err := r.Validate(); err != nil || r.Kind == seglog.KindSparse {
		return err
	}
	_, err := Events(r)
	return err
}
