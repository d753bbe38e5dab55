package felix

import (
	"context"
	"errors"
	"fmt"
	"strings"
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

type shutdownError struct{ error }

func (shutdownError) ShutdownFailed() {}

func TestInterruptionDoesNotHideAFailedShutdown(t *testing.T) {
	signalled, cancel := context.WithCancel(t.Context())
	cancel()
	want := errors.New("close the log")
	if got := wrapInterrupted(signalled, errors.Join(context.Canceled, shutdownError{want})); !strings.Contains(got.Error(), want.Error()) {
		t.Errorf("wrapInterrupted: got %q, want it to contain %q", got, want)
	}
}

func TestStartUpStopsAsRequestedOnlyIfItsShutdownSucceeds(t *testing.T) {
	signalled, cancel := context.WithCancel(t.Context())
	cancel()
	noLeader, unclean := errors.New("the catalog cannot be changed now"), shutdownError{errors.New("close the log")}
	decommissioned := decommissionedError{errors.New("removed")}
	for _, tc := range []struct {
		ctx  context.Context
		err  error
		want bool
	}{
		{signalled, nil, false},
		{signalled, context.Canceled, true},
		{signalled, noLeader, true},
		{signalled, errors.Join(context.Canceled, unclean), false},
		{t.Context(), noLeader, false},
		{t.Context(), decommissioned, true},
		{t.Context(), errors.Join(decommissioned, unclean), false},
	} {
		if got := startStoppedAsRequested(tc.ctx, tc.err, &broker.Config{Cluster: &broker.Cluster{}}); got != tc.want {
			t.Errorf("startStoppedAsRequested(%q) with signal = %t: got %t, want %t", tc.err, tc.ctx.Err() != nil, got, tc.want)
		}
	}
}
