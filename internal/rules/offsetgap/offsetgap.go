package offsetgap

// A gap ends at a multiple of Unit that is at least MinEnd. Both are part of the stored format.
const (
	Unit   = 1_000_000
	MinEnd = 1_000_000_000 * Unit
)
