package wire

import (
	"errors"
	"fmt"
	"iter"
	"unicode/utf8"
)

// Limits on the metadata of one record. The headers of a delivered record can exceed them; see Records.CheckShardPublish.
const (
	MaxKey        = 1<<16 - 1 // bytes in a key
	MaxPublisher  = 255       // bytes of UTF-8 in a publisher's name
	MaxHeaders    = 64
	MaxHeaderName = 255 // bytes of UTF-8 in a header's name
	// MaxHeaderBytes limits the sum of the lengths of all names and values.
	MaxHeaderBytes = 64 << 10
)

// ErrMetadataLimit is wrapped by errors about a key or headers that exceed a limit.
var ErrMetadataLimit = errors.New("record metadata exceeds a limit")

// Headers is the encoded, ordered list of a record's headers. Names may repeat.
type Headers []byte

// Append returns h with one more header. It does not enforce the limits; see Check.
func (h Headers) Append(name string, value []byte) Headers {
	return appendVar(appendVar(h, name), value)
}

// All yields the name and value of each header. Both alias h.
func (h Headers) All() iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		for c := (cursor{b: h}); len(c.b) > 0; {
			name, value := c.bytesVar("name"), c.bytesVar("value")
			if c.invalidField != "" || !yield(name, value) {
				return
			}
		}
	}
}

// Check returns an error if the headers are malformed or exceed a limit.
func (h Headers) Check() error {
	if len(h) == 0 { // lets the compiler inline the usual case
		return nil
	}
	return h.check()
}

func (h Headers) check() error {
	count, size := 0, 0
	for c := (cursor{b: h}); len(c.b) > 0; count++ {
		name, value := c.bytesVar("name"), c.bytesVar("value")
		switch {
		case c.invalidField != "":
			return malformed("headers", "bad "+c.invalidField)
		case len(name) == 0 || !utf8.Valid(name):
			return errors.New("a header name must be non-empty UTF-8")
		case len(name) > MaxHeaderName:
			return fmt.Errorf("%w: a header name has %d bytes, the limit is %d", ErrMetadataLimit, len(name), MaxHeaderName)
		}
		size += len(name) + len(value)
	}
	if count > MaxHeaders || size > MaxHeaderBytes {
		return fmt.Errorf("%w: a record has %d headers of %d bytes in total, the limits are %d and %d",
			ErrMetadataLimit, count, size, MaxHeaders, MaxHeaderBytes)
	}
	return nil
}
