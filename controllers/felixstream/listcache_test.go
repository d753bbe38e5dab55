package felixstream

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"felix.dev/felix/broker/admin"
)

var metrics = types.NamespacedName{Namespace: "team", Name: "metrics"}

// countingLister is a fake cluster that counts list requests.
type countingLister struct {
	mu            sync.Mutex
	asked         int
	streams       []admin.Stream
	err           error
	duringRequest func() // called during a request
}

func (s *countingLister) list(context.Context) ([]admin.Stream, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	if s.duringRequest != nil {
		s.duringRequest()
	}
	return s.streams, s.err
}

func (s *countingLister) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked
}

func TestStreamsShareOneListRequest(t *testing.T) {
	clock := clocktesting.NewFakeClock(noon)
	p := newListCache(clock)
	orders, logs := clusterStream(newStream()), clusterStream(newStream(withObjectName("logs", 0)))
	logs.Spec.Stream = "logs"
	from := &countingLister{streams: []admin.Stream{*orders, *logs}}
	look := func(name admin.Name) *admin.Stream {
		t.Helper()
		s, err := p.get(t.Context(), metrics, name, from.list)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	none := orders.Spec.Name
	none.Stream = "none"
	for range 10 {
		if look(orders.Spec.Name) == nil || look(logs.Spec.Name) == nil || look(none) != nil {
			t.Fatal("got another stream than there is")
		}
	}
	if from.count() != 1 {
		t.Errorf("asked %d times", from.count())
	}
	clock.Step(listTTL + time.Millisecond)
	look(orders.Spec.Name)
	if from.count() != 2 {
		t.Errorf("asked %d times", from.count())
	}
	changed := *orders
	changed.Incarnation = "another"
	p.recordChange(metrics, &changed)
	if got := look(orders.Spec.Name); got.Incarnation != "another" || from.count() != 2 {
		t.Errorf("got %s of %d calls", got.Incarnation, from.count())
	}
	p.recordChange(metrics, nil)
	look(orders.Spec.Name)
	if from.count() != 3 {
		t.Error("what is not to be used was used")
	}
	p.forget(metrics)
	look(orders.Spec.Name)
	if from.count() != 4 {
		t.Error("what was forgotten was used")
	}
}

func TestStaleListIsNotCached(t *testing.T) {
	p := newListCache(clocktesting.NewFakeClock(noon))
	orders := clusterStream(newStream())
	from := &countingLister{}
	from.duringRequest = func() { p.recordChange(metrics, orders) } // the stream is created after the cluster has computed its response
	for range 2 {
		if _, err := p.get(t.Context(), metrics, orders.Spec.Name, from.list); err != nil {
			t.Fatal(err)
		}
	}
	if from.count() != 2 {
		t.Errorf("asked %d times", from.count())
	}
}

// An unresponsive cluster must not block every worker.
func TestUnresponsiveClusterDoesNotBlockAllWorkers(t *testing.T) {
	clock := clocktesting.NewFakeClock(noon)
	p := newListCache(clock)
	name := desiredSpec(newStream()).Name
	from := &countingLister{err: errors.New("no broker answers")}
	for range 10 {
		if _, err := p.get(t.Context(), metrics, name, from.list); err == nil {
			t.Fatal("no error")
		}
	}
	if from.count() != 1 {
		t.Errorf("asked %d times", from.count())
	}
	clock.Step(errorTTL + time.Millisecond)
	reached, goOn := make(chan struct{}), make(chan struct{})
	from.duringRequest = func() { close(reached); <-goOn }
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = p.get(t.Context(), metrics, name, from.list) })
	<-reached
	if _, err := p.get(t.Context(), metrics, name, from.list); err == nil { // this call would hang if it waited
		t.Error("no error")
	}
	close(goOn)
	wg.Wait()
}
