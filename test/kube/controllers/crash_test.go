//go:build controllers

package controllers

import (
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"felix.dev/felix/api/v1alpha1"
)

// crasher stops the operator immediately after it makes a change, and starts a new one.
type crasher struct {
	*testEnv
	mu   sync.Mutex
	seen map[string]int
	due  chan struct{}
}

// crashesPerKind limits the crashes after the same kind of change.
const crashesPerKind = 2

// crash stops the operator after the first few changes of each kind, until end is called.
func (l *testEnv) crash() (end func()) {
	c := &crasher{testEnv: l, seen: map[string]int{}, due: make(chan struct{}, 1)}
	done, over := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		for {
			select {
			case <-done:
				return
			case <-c.due:
				l.stopOperator()
				l.startOperator()
			}
		}
	}()
	l.writes.setCrashHook(c.after)
	return func() {
		l.writes.setCrashHook(nil)
		close(done)
		<-over
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.seen) < 5 {
			l.Errorf("the operator was ended after %v only", c.seen)
		}
	}
}

// after requests a crash. It blocks the triggering call until the crash has begun, so that the call is that operator's
// last effective one.
func (c *crasher) after(call string) {
	kind := kindOf(call)
	if kind == "" {
		return
	}
	c.mu.Lock()
	c.seen[kind]++
	due := c.seen[kind] <= crashesPerKind
	c.mu.Unlock()
	if due {
		select {
		case c.due <- struct{}{}:
		default:
		}
		time.Sleep(20 * time.Millisecond) // Delay the response until the operator's context has ended.
	}
}

// kindOf classifies a call by the change that it makes. It returns "" for irrelevant calls.
func kindOf(call string) string {
	if strings.Contains(call, "/events") {
		return ""
	}
	parts := strings.Split(call, "/")
	if len(parts) < 3 {
		return call // an admin API call
	}
	method, name := strings.TrimSpace(parts[0]), parts[len(parts)-1]
	if i := strings.LastIndexByte(name, '-'); i > 0 {
		name = name[:i]
	}
	return method + " " + parts[len(parts)-2] + " " + name
}

func TestOperatorResumesAfterCrashAtAnyStep(t *testing.T) {
	l := newTestEnv(t)
	end := l.crash()
	b := l.create(l.newBroker(replicas(4)))
	l.settledAt(b, 4)
	l.edit(b, func(b *v1alpha1.FelixBroker) {
		b.Spec.Image, b.Spec.Replicas, b.Spec.Storage.Size = "felix.test/felix:2", new(int32(3)), resource.MustParse("2Gi")
	})
	l.settledAt(b, 3)
	l.edit(b, replicas(4))
	l.settledAt(b, 4)
	end()
	for pod := range l.uids(b) {
		if image := l.pod(pod).Spec.Containers[0].Image; image != "felix.test/felix:2" {
			t.Errorf("%s has %s", pod, image)
		}
	}
	l.expectConverged(b)
}

func TestRecoversFromAPIServerOutage(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.uids(b)
	l.writes.setDown(true)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.always("nothing happens", observationPeriod, func() error {
		if gone := changed(was, l.uids(b)); len(gone) > 0 {
			t.Errorf("replaced: %v", gone)
		}
		return nil
	})
	l.writes.setDown(false)
	l.settled(b)
	if gone := changed(was, l.uids(b)); len(gone) != 3 {
		t.Errorf("replaced: %v", gone)
	}
}

func TestUnreachableBrokersAreReportedAndNotRestarted(t *testing.T) {
	l := newTestEnv(t)
	b := l.create(l.newBroker())
	l.settled(b)
	was := l.uids(b)
	l.brokers(b).SetUnreachable(true)
	l.edit(b, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.until(b, "Ready=Unknown", "Healthy=Unknown")
	l.always("no pod is touched", observationPeriod, func() error {
		if gone := changed(was, l.uids(b)); len(gone) > 0 {
			t.Errorf("replaced: %v", gone)
		}
		return nil
	})
	l.brokers(b).SetUnreachable(false)
	l.settled(b)
}
