package seglog

import (
	"fmt"

	"felix.dev/felix/broker/wire"
)

// EachPart visits the plain batches and KindCompacted records that a sparse record contains. A part's frame is valid
// only during the call. Any other record is its own only part.
func (r *Record) EachPart(visit func(Record) error) error { return visitParts(*r, visit) }

// PartAt returns the part of r that contains offset, which must lie in r. See EachPart.
func (r *Record) PartAt(offset uint64) (part Record, err error) {
	err = r.eachPart(offset, func(p Record) (bool, error) {
		part = p
		return false, nil
	})
	return part, err
}

// verifySparse decodes all events of a sparse record.
func verifySparse(r *Record) error {
	return r.EachPart(func(part Record) (err error) {
		if part.Kind == KindEvents {
			_, err = wire.FrameRecords(part.Frame)
		} else if part.Base == r.Base {
			err = errBadSparse
		}
		return err
	})
}

// sliceSparse returns contiguous records for the offsets of a sparse record from offset onwards.
func sliceSparse(r *Record, offset uint64) (out []Record, _ error) {
	s := survivors{original: r, pending: sparseBuilder{wide: r.ExpandedSize() > maxSparseBytes}}
	err := r.eachPart(offset, func(part Record) (bool, error) {
		if part.Kind != KindEvents {
			return true, nil
		}
		run, err := wire.FrameRecords(part.Frame)
		if err == nil {
			base := max(part.Base, offset)
			s.add(base, run.Slice(uint32(base-part.Base), run.Count))
		}
		return true, err
	})
	if err != nil {
		return nil, fmt.Errorf("slice the record at %d from offset %d: %w", r.Base, offset, err)
	}
	s.flush()
	for _, rest := range s.records {
		if rest.Base > offset {
			out = append(out, CompactedRecord(offset, uint32(rest.Base-offset), r.TimeMicros))
		}
		out, offset = append(out, rest), rest.Next()
	}
	return out, nil
}
