package grouppolicy

import "testing"

func TestResolve(t *testing.T) {
	immediate := Policy{MaxAttempts: 5, MaxBackoffMS: 1}
	for _, c := range []struct{ own, brokerDefault, want Policy }{
		{want: Policy{15, 1000, 60_000, 30_000}},
		{brokerDefault: immediate, want: Policy{5, 1, 1, 30_000}},
		{own: Policy{MaxAttempts: 2, BackoffMS: 500}, brokerDefault: immediate, want: Policy{2, 500, 500, 30_000}},
		{own: Policy{MaxBackoffMS: 10}, brokerDefault: Policy{BackoffMS: 90_000, VisibilityMS: 100}, want: Policy{15, 10, 10, 100}},
	} {
		if got := Resolve(c.own, c.brokerDefault); got != c.want {
			t.Errorf("Resolve(%+v, %+v): got %+v, want %+v", c.own, c.brokerDefault, got, c.want)
		}
	}
}
