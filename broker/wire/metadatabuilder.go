package wire

// maxShortRun is the highest record count that is encoded in one byte.
const maxShortRun = 127

// MetadataBuilder encodes the attributes of a batch, one record at a time. Unlike Metadata.Append, it writes producer
// times as deltas. The zero value is an empty builder.
type MetadataBuilder struct {
	meta Metadata
	base timeBase
	// last has the attributes of the last run if further records can join it. countAt is then the position of the run's
	// count, and otherwise 0.
	last    Attributes
	countAt int
}

// Add appends the attributes of the next record. It does not retain a. Consecutive records share a run if they have the
// same nulls and producer time, and no other attributes.
func (b *MetadataBuilder) Add(a *Attributes) {
	fields := a.baseFields()
	if fields == 0 && b.countAt > 0 && b.meta[b.countAt] < maxShortRun && a.sameFields(&b.last) {
		b.meta[b.countAt]++
		return
	}
	if b.countAt = 0; fields == 0 {
		b.last, b.countAt = *a, len(b.meta)+1
	}
	b.meta = b.meta.appendRun(1, fields, a, &b.base)
}

// Metadata returns the attributes of the added records. The next call to Add may modify the result.
func (b *MetadataBuilder) Metadata() Metadata { return b.meta }
