package usertext

import (
	"strconv"
	"strings"
	"unicode"
)

func controlsTerminal(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Escape replaces the characters that control a terminal or reorder its text with Go escape sequences. Invalid
// UTF-8 becomes U+FFFD.
func Escape(text string) string {
	var b strings.Builder
	for _, r := range text {
		if controlsTerminal(r) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
