package usertext

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestDecode(t *testing.T) {
	for _, in := range []string{
		"abcdé", BOM + "abcdé", "\xff\xfea\x00b\x00c\x00d\x00\xe9\x00", "\xfe\xff\x00a\x00b\x00c\x00d\x00\xe9",
		"a\x00b\x00c\x00d\x00\xe9\x00",
	} {
		if got, err := Decode([]byte(in)); err != nil || string(got) != "abcdé" {
			t.Errorf("%q: got %q, %v", in, got, err)
		}
	}
	for in, name := range map[string]string{"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32", "\xff\xfea": "UTF-16"} {
		if _, err := Decode([]byte(in)); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%q: got %v, want an error that names %s", in, err, name)
		}
	}
}

func TestEscape(t *testing.T) {
	if got, want := Escape("é\x1b[2J\n\u009b\u202e"), `é\x1b[2J\n\u009b\u202e`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzText(f *testing.F) {
	f.Add([]byte("\xff\xfe\x00\xd8\x1b\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, err := Decode(b); err == nil && WideEncoding(b) != "" && !utf8.Valid(got) {
			t.Errorf("decoded to invalid UTF-8 %q", got)
		}
		if got := Escape(string(b)); !utf8.ValidString(got) || strings.ContainsFunc(got, unicode.IsControl) {
			t.Errorf("escaped to %q", got)
		}
	})
}
