package kafka

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// layoutReader skips the fields of a request without allocating, and counts its entries: array elements and tagged fields.
type layoutReader struct {
	kbin.Reader

	version             int16
	flexible            bool
	entries, maxEntries int64
}

func newLayoutReader(req kmsg.Request, body []byte, maxEntries int64) layoutReader {
	return layoutReader{Reader: kbin.Reader{Src: body}, version: req.GetVersion(), flexible: req.IsFlexible(), maxEntries: maxEntries}
}

// finish skips the request's own tagged fields. It returns an error if the request is truncated or has too many entries.
func (r *layoutReader) finish(key int16) error {
	switch r.tags(); {
	case r.entries > r.maxEntries:
		return protocolErrorf("the %s request has more than %d topics, partitions and settings", kmsg.NameForKey(key), r.maxEntries)
	case !r.Ok():
		return protocolErrorf("the %s request is malformed", kmsg.NameForKey(key))
	}
	return nil
}

// since skips a field of a fixed size that the given version added.
func (r *layoutReader) since(version int16, size int) {
	if r.version >= version {
		r.Span(size)
	}
}

// length reads the length of an array, which is negative for null.
func (r *layoutReader) length() int {
	if r.flexible {
		return int(r.Uvarint()) - 1
	}
	return int(r.Int32())
}

func (r *layoutReader) textLength() int {
	if r.flexible {
		return r.length()
	}
	return int(r.Int16())
}

func (r *layoutReader) text()         { r.Span(r.textLength()) }
func (r *layoutReader) nullableText() { r.Span(max(r.textLength(), 0)) }
func (r *layoutReader) texts()        { r.repeat(r.length(), r.text) }
func (r *layoutReader) int32s()       { r.repeat(r.length(), func() { r.Span(4) }) }

func (r *layoutReader) repeat(n int, element func()) {
	for ; n > 0 && r.Ok() && r.entries <= r.maxEntries; n-- {
		r.entries++
		element()
	}
}

func (r *layoutReader) tags() {
	if r.flexible {
		r.repeat(int(r.Uvarint()), func() { r.Uvarint(); r.Span(int(r.Uvarint())) })
	}
}

func (r *layoutReader) structs(fields func()) {
	r.repeat(r.length(), func() { fields(); r.tags() })
}

// named skips an array of structures that start with a name.
func (r *layoutReader) named(rest func()) {
	r.structs(func() { r.text(); rest() })
}

// resources skips an array of structures that start with a resource type and a name.
func (r *layoutReader) resources(rest func()) {
	r.structs(func() { r.Span(1); r.text(); rest() })
}

// partitions skips an array of topics that each have an array of structures.
func (r *layoutReader) partitions(fields func()) {
	r.named(func() { r.structs(fields) })
}
