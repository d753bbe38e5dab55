package kubectl

import (
	"bytes"
	"strings"
	"testing"
)

func TestLogSplitterSeparatesFinalError(t *testing.T) {
	for _, c := range []struct{ says, passed, held string }{
		{"one|\ntw|o\n", "one\ntwo\n", ""},
		{"one\nfelix: forbidden\n", "one\n", "felix: forbidden\n"},
		{"one\nfe|lix|: forbid|den\n", "one\n", "felix: forbidden\n"},
		{"felix: a record\n|two\n", "felix: a record\ntwo\n", ""},
		{"felix: a record\nfelix: forbidden\n", "felix: a record\n", "felix: forbidden\n"},
		{"fel|t\n", "felt\n", ""},
		{"a |felix: within\n", "a felix: within\n", ""},
		{"no end", "no end", ""},
		{"", "", ""},
	} {
		var passed, held bytes.Buffer
		l := &logSplitter{w: &passed}
		for part := range strings.SplitSeq(c.says, "|") {
			if _, err := l.Write([]byte(part)); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.flush(&held); err != nil || passed.String() != c.passed || held.String() != c.held {
			t.Errorf("%q: passed on %q, held %q", c.says, &passed, &held)
		}
	}
}
