package usertext

import (
	"fmt"
	"io"
	"unicode/utf8"
)

// EscapingWriter replaces the characters that [Escape] does with \uXXXX, except newlines and tabs, and invalid UTF-8
// with \xXX. JSON keeps its meaning. A character must not be split between writes.
type EscapingWriter struct{ To io.Writer }

// Write implements io.Writer.
func (w EscapingWriter) Write(p []byte) (int, error) {
	out := make([]byte, 0, len(p))
	for rest := p; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, rest[0])
		case r != '\n' && r != '\t' && controlsTerminal(r):
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	if _, err := w.To.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
