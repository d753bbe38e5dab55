package felix

import (
	"errors"
	"fmt"
	"testing"

	"felix.dev/felix/broker"
)

type decommissionedError struct{ error }

func (decommissionedError) Decommissioned() {}

func TestOnlyADecommissionedBrokerWithoutRejoinStopsAsRequested(t *testing.T) {
	removed := errors.New("removed")
	decommissioned := fmt.Errorf("start: %w", decommissionedError{removed})
	for _, tc := range []struct {
		name    string
		err     error
		cluster *broker.Cluster
		want    bool
	}{
		{"a standalone broker that started", nil, nil, false},
		{"a broker that was not drained", removed, &broker.Cluster{}, false},
		{"a drained broker", decommissioned, &broker.Cluster{}, true},
		{"a drained broker with rejoin", decommissioned, &broker.Cluster{Rejoin: true}, false},
	} {
		if got := stoppedAsRequested(tc.err, &broker.Config{Cluster: tc.cluster}); got != tc.want {
			t.Errorf("stoppedAsRequested for %s: got %t, want %t", tc.name, got, tc.want)
		}
	}
}
