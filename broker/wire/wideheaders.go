package wire

import (
	"bytes"
	"iter"
)

// nullLength is the length of a null value of a header that Attributes.NullHeaders has no bit for. It is a padded
// encoding of 0, so decoders that do not know it read an empty value.
const nullLength = "\x80\x00"

// AddHeader appends a header to the index headers that the record already has. A nil value is null.
func (a *Attributes) AddHeader(index int, name, value []byte) {
	a.Headers = appendVar(a.Headers, name)
	switch {
	case value != nil:
		a.Headers = appendVar(a.Headers, value)
	case index < MaxHeaders:
		a.Headers = append(a.Headers, 0)
		a.NullHeaders |= 1 << index
	default:
		a.Headers = append(a.Headers, nullLength...)
	}
}

// WithNulls is like All, but yields nil for exactly the null values. The mask is the record's NullHeaders.
func (h Headers) WithNulls(mask uint64) iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		for c, i := (cursor{b: h}), 0; len(c.b) > 0; i++ {
			name := c.bytesVar("name")
			null := mask>>i&1 != 0 || i >= MaxHeaders && bytes.HasPrefix(c.b, []byte(nullLength))
			value := c.bytesVar("value")
			if null {
				value = nil
			}
			if c.invalidField != "" || !yield(name, value) {
				return
			}
		}
	}
}

// Count returns the number of headers.
func (h Headers) Count() (n int) {
	for range h.All() {
		n++
	}
	return n
}

func (h Headers) wellFormed() bool {
	c := cursor{b: h}
	for len(c.b) > 0 && c.invalidField == "" {
		c.bytesVar("name")
		c.bytesVar("value")
	}
	return c.invalidField == ""
}

// CheckShardPublish is like CheckPublishFields, for a publish that names its shard, as those of Kafka producers do. It
// accepts wide headers, which are well formed but fail Headers.Check, and reports whether there are any.
func (r Records) CheckShardPublish() (hasFields, hasWideHeaders bool, err error) {
	s := r.SummarizePublish(true)
	return s.HasFields && s.Err == nil, s.HasWideHeaders, s.Err
}
