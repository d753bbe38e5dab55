package fleettest

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/controllers/fleet"
)

func TestWorldIsDialedLikeFleet(t *testing.T) {
	w := NewWorld()
	if _, err := w.Dial(t.Context(), fleet.Target{Broker: metrics, Pods: fleet.PodNames("metrics", 1)}); err == nil {
		t.Error("a target without a certificate was taken")
	}
	if _, ok := w.Dialed(metrics); ok {
		t.Error("it was dialed")
	}
	id, err := Identity()
	if err != nil {
		t.Fatal(err)
	}
	target := fleet.Target{Broker: metrics, Pods: fleet.PodNames("metrics", 1), Identity: id}
	c, err := w.Dial(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.ClusterStatus(t.Context()); !fleet.IsUnreachable(err) {
		t.Errorf("without brokers: got %v", err)
	}
	w.Sim(metrics).Start("metrics-0")
	if st, err := c.ClusterStatus(t.Context()); err != nil || len(st.Brokers) != 1 {
		t.Errorf("got %+v, %v", st, err)
	}
	got, ok := w.Dialed(metrics)
	if diff := cmp.Diff(target, got); !ok || diff != "" {
		t.Error(diff)
	}
}
