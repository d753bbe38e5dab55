package eventzip

import "bytes"

const (
	// idLineStart precedes the value of an event id. A payload cannot contain it, because each of its lines is a data field.
	idLineStart = "\nid: "
	// maskedBytesLimit limits the placeholders of an id, so that masks and probes identify each position.
	maskedBytesLimit = len(maskBytes) * ('~' - ' ')
)

// maskBytes are bytes that do not occur in an event stream: control characters and invalid UTF-8.
const maskBytes = "\x00\x01\x02\x03\x04\x05\x06\x07\x08\x0b\x0c\x0e\x0f\x10\x11\x12\x13\x14\x15\x16\x17\x18\x19\x1a\x1b\x1c\x1d\x1e\x1f" +
	"\xc0\xc1\xf5\xf6\xf7\xf8\xf9\xfa\xfb\xfc\xfd\xfe\xff"

// masks and probes are two sequences of placeholders. They differ at every position, and no two positions have the same
// pair of values.
var masks, probes = placeholders()

func placeholders() (masks, probes []byte) {
	for i := range maskedBytesLimit {
		round := i / len(maskBytes)
		masks = append(masks, maskBytes[(i+round*round)%len(maskBytes)])
		probes = append(probes, byte(' '+round))
	}
	return masks, probes
}

// idTemplate locates the parts of a text's event ids that differ between responses.
//
// The id of a response with several shards lists every shard's offset, as in "41,7,90@tag". A write has the events of
// one shard, so all its ids have the same bytes before and after that shard's offset. Those bytes depend on how far the
// response has read the other shards, so two responses rarely send the same text.
//
// They can still share blocks. The cache compresses the text with placeholders for those bytes, and flushes before and
// after the first id. The compressor encodes each later placeholder as a reference to an earlier one, so only the blocks of
// the first id contain placeholders. A response sends its own first id instead, and the decoder copies from that.
// No compressor promises to find every reference, so compressor.compress verifies the result.
type idTemplate struct {
	start, end    int // the range of the first id in the text; both are 0 if the text has no template
	before, after int // the number of bytes in every id that precede and follow the offset
}

func (t idTemplate) isZero() bool { return t.end == 0 }

// nextID returns the range of the first whole id in text[from:]. end is 0 if there is none.
func nextID(text []byte, from int) (start, end int) {
	line := bytes.Index(text[from:], []byte(idLineStart))
	if line < 0 {
		return 0, 0
	}
	start = from + line + len(idLineStart)
	length := bytes.IndexByte(text[start:], '\n')
	if length < 0 {
		return 0, 0
	}
	return start, start + length
}

// findTemplate returns the template that a text's first two ids suggest. It is zero unless the ids list several shards.
func findTemplate(text []byte) idTemplate {
	start, end := nextID(text, 0)
	first := text[start:end]
	if bytes.IndexByte(first, ',') < 0 {
		return idTemplate{}
	}
	t := idTemplate{start: start, end: end}
	secondStart, secondEnd := nextID(text, end)
	second := text[secondStart:secondEnd]
	common := 0
	for common < min(len(first), len(second)) && first[common] == second[common] {
		common++
	}
	t.before = bytes.LastIndexByte(first[:common], ',') + 1
	if offsetEnd := bytes.IndexAny(first[t.before:], ",@"); offsetEnd >= 0 {
		t.after = len(first) - t.before - offsetEnd
	}
	if secondEnd == 0 { // the only id is never shared, so all of it is a placeholder
		t.before, t.after = len(first), 0
	}
	if t.before+t.after > maskedBytesLimit {
		return idTemplate{}
	}
	return t
}

// appendFilled appends text with other bytes around the offset of each id. It returns false if an id does not fit t.
func (t idTemplate) appendFilled(dst, text, with []byte) ([]byte, bool) {
	before, after := text[t.start:t.start+t.before], text[t.end-t.after:t.end]
	base := len(dst)
	dst = append(dst, text...)
	filled := dst[base:]
	for start, end := t.start, t.end; end > 0; start, end = nextID(text, end) {
		id := text[start:end]
		if len(id) < t.before+t.after || !bytes.HasPrefix(id, before) || !bytes.HasSuffix(id, after) {
			return dst[:base], false
		}
		copy(filled[start:], with[:t.before])
		copy(filled[end-t.after:], with[t.before:t.before+t.after])
	}
	return dst, true
}
