package felixstream

import (
	"context"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"felix.dev/felix/broker/admin"
)

var metrics = types.NamespacedName{Namespace: "team", Name: "metrics"}

func TestChangeDuringAListEvictsOnlyItsStream(t *testing.T) {
	cached := newListCache(clocktesting.NewFakeClock(noon)).of(metrics)
	orders, logs := clusterStream(newStream()), clusterStream(newStream())
	logs.Spec.Stream = "logs"
	lists := 0
	list := func(context.Context) ([]admin.Stream, error) {
		lists++
		cached.evict(orders.Spec.Name) // the stream changes after the cluster has computed its response
		return []admin.Stream{*orders, *logs}, nil
	}
	changed, other := cached.poll(t.Context(), orders.Spec.Name, time.Second, list), cached.poll(t.Context(), logs.Spec.Name, time.Second, list)
	if changed != nil || other == nil || lists != 1 {
		t.Errorf("poll: got the changed stream %v, the other %v and %d lists, want only the other and 1 list", changed, other, lists)
	}
}

func TestPollDoesNotWaitForAnotherPollsList(t *testing.T) {
	clock := clocktesting.NewFakeClock(noon)
	cached, orders := newListCache(clock).of(metrics), clusterStream(newStream())
	poll := func(list listFunc) *admin.Stream {
		return cached.poll(t.Context(), orders.Spec.Name, time.Second, list)
	}
	poll(func(context.Context) ([]admin.Stream, error) { return []admin.Stream{*orders}, nil })
	clock.Step(2 * time.Second)
	poll(func(context.Context) ([]admin.Stream, error) {
		if poll(nil) == nil {
			t.Error("poll during a refresh: got no stream, want that of the previous list")
		}
		clock.Step(staleListTTL)
		if got := poll(nil); got != nil {
			t.Errorf("poll during a long refresh: got %v, want no stream", got)
		}
		return nil, nil
	})
}
