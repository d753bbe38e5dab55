package felix

import (
	"strings"
	"testing"
)

func TestPubWithIDResumesItsInput(t *testing.T) {
	h := newTestBroker(t, nil)
	h.run(t, 0, "", "pub", "demo", "--id", "job", "a", "b")
	if got := h.run(t, 0, "a\nb\nc\nd\n", "pub", "demo", "--id", "job").err.String(); !strings.Contains(got, "offsets 0 to 3, 2 duplicates not stored again") {
		t.Errorf("summary: %s", got)
	}
	h.run(t, 0, "", "pub", "demo", "--id", "job#4", "d")
	h.run(t, 2, "", "pub", "demo", "--id", "", "e")
	if got := h.run(t, 1, "", "pub", "nope", "--id", "job", "e").err.String(); !strings.Contains(got, "not_found") || strings.Contains(got, "outcome_unknown") {
		t.Errorf("a missing stream: %s", got)
	}
	if got := h.run(t, 0, "", "sub", "demo", "--from", "earliest", "--to-end").out.String(); got != "a\nb\nc\nd\n" {
		t.Errorf("stored %q", got)
	}
}
