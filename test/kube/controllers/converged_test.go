//go:build controllers

package controllers

import (
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// quietPeriod is how long there must be no writes. It spans twenty reconciles at intervals of 250 ms.
const quietPeriod = 5 * time.Second

// expectConverged waits for the writes to stop, and fails if another occurs within quietPeriod.
func (l *testEnv) expectConverged(b *v1alpha1.FelixBroker) {
	l.Helper()
	l.settled(b)
	brokers := l.brokers(b)
	// The status may come from a previous operator, and a new one applies everything once.
	before := brokers.Counts().Calls["ClusterStatus"]
	l.eventually("the operator has looked", func() error {
		// A reconcile requests the status at most twice.
		if n := brokers.Counts().Calls["ClusterStatus"] - before; n < 3 {
			return fmt.Errorf("brokers were asked %d times", n)
		}
		return nil
	})
	l.expectNoWrites(brokers.ResetCounts)
	if n := brokers.Counts(); n.Writes > 0 || n.Reads == 0 {
		l.Errorf("brokers were asked %d times, and told to change something %d times: %v", n.Reads, n.Writes, n.Calls)
	}
}

// expectNoWrites waits for the writes to stop, calls begins, and fails if another occurs within quietPeriod.
func (l *testEnv) expectNoWrites(begins func()) {
	l.Helper()
	// The last status update may still be pending, because stream status is cached for three seconds.
	l.eventually("nothing is written", func() error { return l.checkNoWrites(quietPeriod) })
	begins()
	if err := l.checkNoWrites(quietPeriod); err != nil {
		l.Error(err)
	}
}

// checkNoWrites waits for the given duration and returns an error that lists any writes.
func (l *testEnv) checkNoWrites(during time.Duration) error {
	l.writes.take()
	select {
	case <-l.Context().Done():
	case <-time.After(during):
	}
	if calls := l.writes.take(); len(calls) > 0 {
		return &unexpectedWrites{calls: calls}
	}
	return nil
}

type unexpectedWrites struct{ calls []string }

func (n *unexpectedWrites) Error() string {
	text := "written:"
	for _, c := range n.calls {
		text += "\n\t" + c
	}
	return text
}

func TestConvergedBrokerCausesNoWrites(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.expectConverged(b)
}
