package cluster

import (
	"testing"

	"felix.dev/felix/broker/catalog"
)

func TestEnabledVersion(t *testing.T) {
	brokers := []catalog.Broker{{NodeID: "a", Instance: "1"}, {NodeID: "b", Instance: "1"}, {NodeID: "c", Instance: "1"}}
	current := catalog.Knows()
	upgraded, released := report{Instance: "1", Commands: current}, report{Instance: "1"}
	for name, c := range map[string]struct {
		remembered int
		b, c       report
		want       int
	}{
		"all upgraded":             {1, upgraded, upgraded, current},
		"down during the upgrade":  {1, upgraded, report{}, 1},
		"down after the upgrade":   {current, upgraded, report{}, current},
		"remembered by a peer":     {0, report{Instance: "1", Commands: current, Enabled: current}, report{}, current},
		"an earlier release joins": {current, released, report{}, 1},
	} {
		if got := enabledVersion(c.remembered, brokers, map[string]lastReport{"b": {report: c.b}, "c": {report: c.c}}, "a"); got != c.want {
			t.Errorf("%s: version %d, want %d", name, got, c.want)
		}
	}
}
