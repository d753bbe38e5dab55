package kafkagroups

import (
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
)

const (
	// emptiedLife is how long a group without offsets exists after its last member. Apache Kafka removes such groups at
	// this interval, and applications delete a group after they have closed its consumers.
	emptiedLife = 10 * time.Minute
	// maxEmptiedBytes limits the memory of those groups. The oldest are forgotten first.
	maxEmptiedBytes = 1 << 20
)

type emptiedGroup struct {
	key          groupKey
	protocolType string
	streams      []string // the last member's subscription, which determines the permissions
	at           time.Time
	bytes        int
}

// emptiedGroups lists the groups that have lost their last member, oldest first.
type emptiedGroups struct {
	groups []*emptiedGroup
	bytes  int
}

func (l *emptiedGroups) add(g *emptiedGroup) {
	g.bytes = memberOverhead + len(g.key.Tenant) + len(g.key.Namespace.Namespace) + len(g.key.name) + len(g.protocolType)
	for _, s := range g.streams {
		g.bytes += elementOverhead + len(s)
	}
	l.remove(g.key)
	l.groups, l.bytes = append(l.groups, g), l.bytes+g.bytes
	l.trim(g.at)
}

func (l *emptiedGroups) remove(key groupKey) {
	if i := slices.IndexFunc(l.groups, func(g *emptiedGroup) bool { return g.key == key }); i >= 0 {
		l.bytes -= l.groups[i].bytes
		l.groups = slices.Delete(l.groups, i, i+1)
	}
}

func (l *emptiedGroups) trim(now time.Time) {
	n := 0
	for ; n < len(l.groups) && (l.bytes > maxEmptiedBytes || now.Sub(l.groups[n].at) >= emptiedLife); n++ {
		l.bytes -= l.groups[n].bytes
	}
	l.groups = slices.Delete(l.groups, 0, n)
}

// Emptied returns the groups of a namespace that recently lost their last member, by name. They may have members again.
func (c *Coordinator) Emptied(ns Namespace) map[string]wire.KafkaGroupInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.emptied.trim(time.Now())
	found := make(map[string]wire.KafkaGroupInfo)
	for _, g := range c.emptied.groups {
		if g.key.Namespace == ns {
			found[g.key.name] = wire.KafkaGroupInfo{Group: g.key.name, State: StateEmpty, ProtocolType: g.protocolType, Streams: slices.Clone(g.streams)}
		}
	}
	return found
}

// Forget removes a group from those that Emptied returns.
func (c *Coordinator) Forget(ns Namespace, group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.emptied.remove(groupKey{ns, group})
}
