package cluster

import (
	"errors"
	"testing"
)

func TestRejectionByAnEarlierReleaseGetsCurrentAdvice(t *testing.T) {
	const cause = "broker z is now registered in cluster c with a different data directory (new)"
	got := withRejoinAdvice(permanentError(CodeRemoved, "%s: delete this obsolete directory (old) to rejoin", cause))
	if want := "cluster: " + cause + ": " + rejoinAdvice; !errors.Is(got, ErrRemoved) || got.Error() != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
