package felix

import (
	"strings"
	"testing"
	"time"
)

func FuzzMetadataFlags(f *testing.F) {
	for _, seed := range []string{"a=b: c", "a: b=c", "10m", "2026-01-02 15:04:05z"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if headers, err := parseHeaders([]string{text}); err == nil {
			if name, value := headers[0].Name, string(headers[0].Value); text != name+"="+value && text != name+": "+value {
				t.Errorf("header %q with value %q", name, value)
			}
		}
		now := time.Unix(1e9, 0)
		if since, err := parseSince(text, now); err == nil && since.After(now) && !strings.Contains(text, ":") {
			t.Errorf("a duration gave the future time %v", since)
		}
	})
}
