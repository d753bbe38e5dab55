package fleet

import (
	"testing"
	"time"
)

func TestMutualTLS(t *testing.T) {
	w := newTestCluster(t)
	other := newAuthority(t, "other")
	w.start("metrics-0", nil)
	w.startWith("metrics-1", nil, other, "*.metrics-brokers.team.svc")
	w.startWith("metrics-2", nil, w.ca, "*.logs-brokers.team.svc")
	f := w.fleet()
	call := func(pod string, id Identity) error {
		c, err := f.Dial(t.Context(), Target{Broker: metrics, Pods: []string{pod}, Identity: id})
		if err != nil {
			t.Fatal(err)
		}
		return c.BalanceLeaders(t.Context(), "r")
	}
	stranger := other.operator()
	stranger.CA = w.ca.PEM()
	for _, tc := range []struct {
		name, pod string
		id        Identity
		ok        bool
	}{
		{"both do", "metrics-0", w.ca.operator(), true},
		{"a broker of another authority", "metrics-1", w.ca.operator(), false},
		{"a broker of another cluster", "metrics-2", w.ca.operator(), false},
		{"an operator of another authority", "metrics-0", stranger, false},
	} {
		if err := call(tc.pod, tc.id); (err == nil) != tc.ok || err != nil && !IsUnreachable(err) {
			t.Errorf("%s: got %v", tc.name, err)
		}
	}
	if len(w.order()) != 1 {
		t.Error("a request went to somebody who had not proven who he is")
	}
}

// The CA is rotated: trust both, sign with the new one, drop the old one.
func TestCARotationNeedsNoRestart(t *testing.T) {
	w := newTestCluster(t)
	f := w.fleet()
	w.start("metrics-0", nil)
	old := w.ca.operator()
	call := func(id Identity) error { return w.cluster(f, id, 1).BalanceLeaders(t.Context(), "r") }
	if err := call(old); err != nil {
		t.Fatal(err)
	}
	next := newAuthority(t, "second")
	both := old
	both.CA = append(append([]byte{}, old.CA...), next.PEM()...)
	if err := call(both); err != nil {
		t.Errorf("trusting both: %v", err)
	}
	w.startWith("metrics-0", nil, next, "*.metrics-brokers.team.svc")
	renewed := next.operator()
	renewed.CA = both.CA
	if err := call(renewed); err != nil {
		t.Errorf("signed with the new one: %v", err)
	}
	if err := call(next.operator()); err != nil {
		t.Errorf("without the old one: %v", err)
	}
}

func TestConnectionsAreReusedAndClosed(t *testing.T) {
	w := newTestCluster(t)
	f := w.fleet()
	id := w.ca.operator()
	w.start("metrics-0", nil)
	if err := w.cluster(f, id, 1).BalanceLeaders(t.Context(), "r"); err != nil {
		t.Fatal(err)
	}
	link := f.pools[metrics]
	w.cluster(f, id, 1)
	if f.pools[metrics] != link {
		t.Error("the same identity made other connections")
	}
	w.cluster(f, w.ca.operator(), 1)
	if f.pools[metrics] == link {
		t.Error("connections of an old identity are used on")
	}
	f.Forget(metrics)
	f.Forget(metrics)
	if len(f.pools) != 0 {
		t.Error("something is kept of what was to be forgotten")
	}
	if err := w.cluster(f, id, 1).BalanceLeaders(t.Context(), "r"); err != nil {
		t.Errorf("after it was forgotten: %v", err)
	}
}

func TestInvalidConfigsAndTargets(t *testing.T) {
	if _, err := New(Config{AttemptTimeout: -time.Second, CallTimeout: -1}); err == nil {
		t.Error("a config with negative times was taken")
	}
	w := newTestCluster(t)
	f := w.fleet()
	good := Target{Broker: metrics, Pods: PodNames("metrics", 0), Identity: w.ca.operator()}
	for name, breakIt := range map[string]func(*Target){
		"no name":        func(x *Target) { x.Broker.Name = "" },
		"no pods":        func(x *Target) { x.Pods = nil },
		"no certificate": func(x *Target) { x.Identity.Certificate = nil },
		"another's key":  func(x *Target) { x.Identity.Key = w.ca.operator().Key },
		"no ca":          func(x *Target) { x.Identity.CA = []byte("none") },
	} {
		bad := good
		breakIt(&bad)
		if _, err := f.Dial(t.Context(), bad); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	if _, err := f.Dial(t.Context(), good); err != nil {
		t.Error(err)
	}
}
