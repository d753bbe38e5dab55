package clients

import (
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func consumerGroups(t *testing.T, w *metricsTracker) {
	n := w.start(t)
	c := n.dial()
	n.create("jobs")
	n.publish(c, "jobs", 5)
	g := c.Group(client.Stream{Namespace: "default", Name: "jobs"}, "workers")
	claimed, err := g.Poll(n.ctx(), 0, client.PollOptions{MaxRecords: 3})
	if err != nil || len(claimed) != 3 {
		t.Fatalf("poll: %d records, %v", len(claimed), err)
	}
	testkit.Must(t, g.DeadLetter(n.ctx(), claimed[0]))
	_, err = c.Trim(n.ctx(), client.Stream{Namespace: "default", Name: "jobs"}, client.Trim{Before: 4})
	testkit.Must(t, err)
	got := map[string]float64{}
	for series, v := range n.scrape() {
		got[nameOf(series)] += v
	}
	for name, want := range map[string]float64{"lag_records": 3, "lost_records_total": 1, "in_flight_records": 2, "dead_letters": 1} {
		if v := got["felix_consumer_group_"+name]; v != want {
			t.Errorf("%s is %v, want %v", name, v, want)
		}
	}
}
