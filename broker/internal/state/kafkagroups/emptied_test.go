package kafkagroups

import (
	"strconv"
	"testing"
)

func TestEmptiedGroupsAreLimitedInBytesAndAge(t *testing.T) {
	var l emptiedGroups
	streams := make([]string, 1000) // ten such groups fit
	for i := range 60 {
		l.add(&emptiedGroup{key: groupKey{name: strconv.Itoa(i / 2)}, streams: streams, at: start})
	}
	if len(l.groups) != 10 || l.groups[0].key.name != "20" {
		t.Errorf("add 30 groups twice: got %d from %q on, want 10 from 20 on", len(l.groups), l.groups[0].key.name)
	}
	if l.trim(start.Add(emptiedLife)); len(l.groups) != 0 || l.bytes != 0 {
		t.Errorf("trim: got %d groups and %d bytes, want none", len(l.groups), l.bytes)
	}
}
