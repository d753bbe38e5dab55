package kafka

import "testing"

func TestSuspicionEndsWithTheOutage(t *testing.T) {
	var o outages
	down, second, third := topicPartition{"t", 0}, topicPartition{"t", 1}, topicPartition{"t", 2}
	o.add(down)
	if o.suspect(second); o.known[second] == nil {
		t.Error("a partition is not probed during an outage")
	}
	o.remove(down) // its probe has succeeded
	if o.suspect(third); o.known[third] != nil {
		t.Error("a slow probe causes another")
	}
}

func TestOutagesAreLimited(t *testing.T) {
	var o outages
	for p := range int32(2 * maxOutages) {
		o.add(topicPartition{"t", p})
		o.suspect(topicPartition{"u", p})
	}
	if len(o.known) != maxOutages {
		t.Errorf("%d outages", len(o.known))
	}
}
