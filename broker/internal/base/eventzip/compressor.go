package eventzip

import (
	"bytes"
	"io"

	"github.com/klauspost/compress/flate"

	"felix.dev/felix/broker/bufpool"
)

const (
	// textLevel compresses a text without a template. templateLevel is slower, but finds the references to placeholders.
	textLevel, templateLevel = 5, 7
	// compressorBytes estimates the memory of a compressor with both writers and its reader.
	compressorBytes = 5 << 19
	// minSavingDivisor makes a text stay uncompressed unless it shrinks by an eighth.
	minSavingDivisor = 8
)

// blocks is a compressed text. It is immutable.
type blocks struct {
	bytes []byte // nil if the text must be sent otherwise
	idAt  int    // where a response inserts its first id, if the text has a template
}

// appendTo appends the blocks of text, which has the template t.
func (b blocks) appendTo(dst, text []byte, t idTemplate) []byte {
	dst = append(dst, b.bytes[:b.idAt]...)
	dst = AppendPrefix(dst, text[t.start:t.end])
	return append(dst, b.bytes[b.idAt:]...)
}

// compressor compresses one text at a time. Its zero value is ready to use.
type compressor struct {
	out     bytes.Buffer
	writers map[int]*flate.Writer // by level
	reader  io.ReadCloser
}

// compress returns the blocks of a text whose ids have masks as placeholders, if t is not zero. The result is empty if the
// text shrinks too little, or if the blocks would be wrong for other ids.
func (c *compressor) compress(text []byte, t idTemplate) blocks {
	var b blocks
	if t.isZero() {
		c.flush(c.reset(textLevel), text)
	} else {
		w := c.reset(templateLevel)
		c.flush(w, text[:t.start])
		b.idAt = c.out.Len()
		c.flush(w, text[t.start:t.end])
		c.out.Truncate(b.idAt)
		c.flush(w, text[t.end:])
	}
	b.bytes = c.out.Bytes()
	shared := len(text) - (t.end - t.start)
	if len(b.bytes) > shared-shared/minSavingDivisor || !t.isZero() && !c.fitsAnyID(b, text, t) {
		return blocks{}
	}
	b.bytes = bytes.Clone(b.bytes)
	return b
}

func (c *compressor) reset(level int) *flate.Writer {
	c.out.Reset()
	w := c.writers[level]
	if w != nil {
		w.Reset(&c.out)
		return w
	}
	if c.writers == nil {
		c.writers = map[int]*flate.Writer{}
	}
	w, _ = flate.NewWriter(&c.out, level) // fails only for an invalid level
	c.writers[level] = w
	return w
}

func (*compressor) flush(w *flate.Writer, text []byte) {
	_, _ = w.Write(text) // writing to a bytes.Buffer cannot fail
	_ = w.Flush()
}

// fitsAnyID reports whether b decodes correctly whatever replaces the placeholders of the first id.
//
// Each decoded byte is either a constant or a copy of one byte of the first id. The blocks are right for masks. If they
// are also right for probes, each byte has the right source, because the two sequences together identify a position.
func (c *compressor) fitsAnyID(b blocks, masked []byte, t idTemplate) bool {
	want, stream, got := bufpool.Take(len(masked)), bufpool.Take(MaxSize(len(masked))), bufpool.Take(len(masked))
	defer want.Give()
	defer stream.Give()
	defer got.Give()
	probed, ok := t.appendFilled(want.B, masked, probes)
	if !ok {
		return false
	}
	in := bytes.NewReader(b.appendTo(stream.B, probed, t))
	if r, ok := c.reader.(flate.Resetter); ok {
		_ = r.Reset(in, nil) // never fails
	} else {
		c.reader = flate.NewReader(in)
	}
	decoded := got.B[:len(probed)]
	_, err := io.ReadFull(c.reader, decoded)
	return err == nil && bytes.Equal(decoded, probed)
}
