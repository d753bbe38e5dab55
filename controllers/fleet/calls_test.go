package fleet

import (
	"testing"

	"felix.dev/felix/broker/admin"
)

func TestEveryCallReachesABroker(t *testing.T) {
	w := newTestCluster(t)
	c := w.cluster(w.fleet(), w.ca.operator(), 1)
	w.start("metrics-0", nil)
	name := admin.Name{Tenant: "team", Namespace: "default", Stream: "s"}
	for call, do := range map[string]func() error{
		"drain":       func() error { return c.DrainBroker(t.Context(), "metrics-0", "r") },
		"undrain":     func() error { return c.UndrainBroker(t.Context(), "metrics-0", "r") },
		"remove":      func() error { return c.RemoveBroker(t.Context(), "metrics-0", false, "r") },
		"move":        func() error { return c.MoveReplica(t.Context(), 1, "metrics-0", "metrics-1", "r") },
		"transfer":    func() error { return c.TransferLeader(t.Context(), 1, "", "r") },
		"balance":     func() error { return c.BalanceLeaders(t.Context(), "r") },
		"set cluster": func() error { return c.SetCluster(t.Context(), admin.ClusterChange{Replicas: 3}, "r") },
		"delete":      func() error { return c.DeleteStreamIf(t.Context(), name, admin.StreamCondition{Incarnation: "i"}) },
	} {
		if err := do(); err != nil || len(w.order()) != 1 {
			t.Errorf("%s: %v", call, err)
		}
	}
	want := admin.Stream{Incarnation: "i"}
	w.answer("metrics-0", want)
	if s, err := c.Stream(t.Context(), name); err != nil || s.Incarnation != "i" {
		t.Errorf("stream: %+v, %v", s, err)
	}
	if s, created, err := c.CreateStream(t.Context(), admin.StreamSpec{Name: name}, "r"); err != nil || created || s.Incarnation != "i" {
		t.Errorf("create: %+v, %v, %v", s, created, err)
	}
	if s, err := c.UpdateStream(t.Context(), name, admin.StreamChange{}); err != nil || s.Incarnation != "i" {
		t.Errorf("update: %+v, %v", s, err)
	}
	w.answer("metrics-0", admin.StreamList{Streams: []admin.Stream{want}})
	if all, err := c.Streams(t.Context(), "", ""); err != nil || len(all) != 1 {
		t.Errorf("streams: %+v, %v", all, err)
	}
}
