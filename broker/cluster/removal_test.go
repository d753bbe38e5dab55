package cluster

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/quorum"
)

func TestRejectionByAnEarlierReleaseGetsCurrentAdvice(t *testing.T) {
	const cause = "broker z is now registered in cluster c with a different data directory (new)"
	got := withRejoinAdvice(permanentError(CodeRemoved, "%s: delete this obsolete directory (old) to rejoin", cause))
	if want := "cluster: " + cause + ": " + rejoinAdvice; !errors.Is(got, ErrRemoved) || got.Error() != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestReplacedBrokerIsNeverDecommissioned(t *testing.T) {
	for message, want := range map[string]bool{
		"broker z was removed from cluster c: to rejoin, start it with an empty data directory":          true,
		"broker z is now registered in cluster c with a different data directory (new): " + rejoinAdvice: false,
		"broker z has another data directory in cluster c now (new); this one (old) is of no use":        false,
	} {
		err := removalOutcome(permanentError(CodeRemoved, "%s", message), catalog.New(), quorum.Server{Node: "z", Instance: "old"}, true)
		if got := errors.As(err, new(decommissionedError)); got != want {
			t.Errorf("%s: got decommissioned = %t, want %t", message, got, want)
		}
	}
}
