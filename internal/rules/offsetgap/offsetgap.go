package offsetgap

// A gap ends at a multiple of Unit that is at least MinEnd. Both are part of the stored format.
const (
	Unit   = 1_000_000
	MinEnd = 1_000_000_000 * Unit
)

// CanEndAt reports whether the stored format allows a gap to end at offset. It is for code without the log's list of gaps,
// such as a relay, which receives only offsets. Retention can stop at such an offset too, so use the result only as a label.
func CanEndAt(offset uint64) bool { return offset >= MinEnd && offset%Unit == 0 }
