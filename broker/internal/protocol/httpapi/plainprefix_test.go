package httpapi

import (
	"bytes"
	"testing"
)

func TestEveryByteIsClassifiedAtEveryPosition(t *testing.T) {
	for _, filler := range []string{" ", "~", "#"} {
		for c := range 256 {
			for at := range 19 {
				b := bytes.Repeat([]byte(filler), 19)
				b[at] = byte(c)
				printable, want := ' ' <= c && c <= '~', at
				if printable && c != '"' && c != '\\' {
					want = len(b)
				}
				if got := plainPrefix(b); got != want || isText(b) != (printable || c == '\t' || c == '\n' || c == '\r') {
					t.Fatalf("%q: plain prefix %d, want %d; text: %v", b, got, want, isText(b))
				}
			}
		}
	}
}
