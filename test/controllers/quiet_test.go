//go:build controllers

package controllers

import (
	"fmt"
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// quiet is how long nothing is written, in passes that are a quarter of a second apart: twenty times what a second look
// at everything takes.
const quiet = 5 * time.Second

// hush waits until nothing is written any more, and fails if something is during quiet.
func (l *lab) hush(b *v1alpha1.FelixBroker) {
	l.Helper()
	l.settled(b)
	brokers := l.brokers(b)
	// The status may be the word of an operator that is no more, and the next one applies everything once.
	before := brokers.Counts().Calls["ClusterStatus"]
	l.eventually("the operator has looked", func() error {
		// A pass asks twice at most.
		if n := brokers.Counts().Calls["ClusterStatus"] - before; n < 3 {
			return fmt.Errorf("brokers were asked %d times", n)
		}
		return nil
	})
	l.still(brokers.ResetCounts)
	if n := brokers.Counts(); n.Writes > 0 || n.Reads == 0 {
		l.Errorf("brokers were asked %d times, and told to change something %d times: %v", n.Reads, n.Writes, n.Calls)
	}
}

// still waits until nothing is written any more, has it be known, and fails if something is written during quiet.
func (l *lab) still(begins func()) {
	l.Helper()
	// The last word on the last change may still be on its way: what brokers say of streams is kept for three seconds.
	l.eventually("nothing is written", func() error { return l.silent(quiet) })
	begins()
	if err := l.silent(quiet); err != nil {
		l.Error(err)
	}
}

// silent says what was written during some time.
func (l *lab) silent(during time.Duration) error {
	l.writes.take()
	select {
	case <-l.Context().Done():
	case <-time.After(during):
	}
	if calls := l.writes.take(); len(calls) > 0 {
		return &noise{calls: calls}
	}
	return nil
}

type noise struct{ calls []string }

func (n *noise) Error() string {
	text := "written:"
	for _, c := range n.calls {
		text += "\n\t" + c
	}
	return text
}

func TestConvergedBrokerCausesNoWrites(t *testing.T) {
	l := newLab(t)
	b := l.create(l.newBroker())
	l.hush(b)
}
