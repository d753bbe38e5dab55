package capability

import (
	"strings"
	"testing"
)

func TestErrorsNameTheRelease(t *testing.T) {
	for v := Baseline + 1; v <= Latest; v++ {
		if releases[v] == "" {
			t.Errorf("release of format version %d: got none, want a number", v)
		}
	}
	err := &NotFinalizedError{Capability: SealedEpochs, Finalized: Implicit}
	if got, want := err.Error(), "to 0.4.0 or later"; !strings.Contains(got, want) {
		t.Errorf("describe the error: got %q, want %q", got, want)
	}
}
