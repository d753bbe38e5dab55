package status

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// Messages have a length limit and contain no ephemeral ports.
func TestClip(t *testing.T) {
	for in, want := range map[string]string{
		"short": "short",
		"read tcp 10.1.2.3:43210->10.1.2.4:5001: i/o timeout":      "read tcp 10.1.2.4:5001: i/o timeout",
		"read tcp [2001:db8::1]:43210->[2001:db8::2]:5001: closed": "read tcp [2001:db8::2]:5001: closed",
		"dial tcp 10.1.2.4:5001: connection refused":               "dial tcp 10.1.2.4:5001: connection refused",
	} {
		if got := sanitizeMessage(in); got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
	long := sanitizeMessage(strings.Repeat("ü", maxMessageBytes))
	if len(long) > maxMessageBytes || !utf8.ValidString(long) || !strings.HasSuffix(long, "...") {
		t.Errorf("a long message becomes %d bytes, valid: %v", len(long), utf8.ValidString(long))
	}
}
