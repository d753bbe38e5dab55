package term

import (
	"bufio"
	"io"

	"felix.dev/felix/internal/text/usertext"
)

// Escaping returns a writer for untrusted data. It escapes control characters if w is a terminal, and is w otherwise.
func Escaping(w io.Writer) io.Writer {
	if IsTerminal(w) {
		return usertext.EscapingWriter{To: w}
	}
	return w
}

// Buffered is a buffered writer for untrusted data. Like [Escaping], it changes only the output to a terminal.
type Buffered struct {
	io.Writer

	buffer *bufio.Writer
}

// NewBuffered returns a Buffered that writes to w.
func NewBuffered(w io.Writer) *Buffered {
	buffer := bufio.NewWriterSize(w, 64<<10)
	if IsTerminal(w) { // escape before buffering, because a full buffer can split a character
		return &Buffered{usertext.EscapingWriter{To: buffer}, buffer}
	}
	return &Buffered{buffer, buffer}
}

// Flush writes the buffered data.
func (b *Buffered) Flush() error { return b.buffer.Flush() }
