package broker

import (
	"slices"
	"time"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/cluster"
	"felix.dev/felix/broker/internal/protocol/kafka"
)

const (
	// kafkaReplicationTTL is how long Metadata requests share a snapshot of the cluster's status.
	kafkaReplicationTTL = 100 * time.Millisecond
	// kafkaLeaderGrace is the time after its last status report in which an unreachable broker causes no missing leader.
	kafkaLeaderGrace = 10 * time.Second
	// kafkaRecheckWait is how long one request in each kafkaRecheckInterval may wait for new status reports.
	kafkaRecheckWait, kafkaRecheckInterval = 20 * time.Millisecond, time.Second
)

type kafkaReplication struct {
	kafka.Replication

	expiry time.Time
}

func (k *kafkaCluster) Assignments(incarnation string) []catalog.ShardPlace {
	if e := k.member.cluster.State().ByIncarnation(incarnation); e != nil {
		return e.Places
	}
	return nil
}

func (k *kafkaCluster) LastEntry(name catalog.Name) *catalog.Entry {
	return k.member.cluster.State().Lookup(name)
}

func (k *kafkaCluster) Replication() kafka.Replication {
	if r := k.replication.Load(); r != nil && time.Now().Before(r.expiry) {
		return r.Replication
	}
	status, addrs := k.status(), k.lastAddresses()
	r := kafka.Replication{Self: status.Asked, Nodes: make(map[string]kafka.Node), Groups: make(map[uint32]kafka.ReplicaSet)}
	for i := range status.Brokers {
		b := &status.Brokers[i]
		owned := kafka.ReplicaSet{All: []string{b.NodeID}}
		if b.Up {
			owned.InSync = owned.All
		} else {
			owned.Offline, owned.Leaderless = owned.All, min(time.Since(b.Heard), time.Since(k.started)) > kafkaLeaderGrace && addrs.byNode[b.NodeID] == ""
		}
		r.Nodes[b.NodeID] = kafka.Node{Addr: k.member.b.kafkaHistory.get(b.NodeID), Zone: b.Zone, Owned: owned}
	}
	for i := range status.Groups {
		r.Groups[status.Groups[i].ID] = kafkaReplicaSet(&status.Groups[i], r.Nodes)
	}
	k.replication.Store(&kafkaReplication{r, time.Now().Add(kafkaReplicationTTL)})
	return r
}

// status returns the cluster's status. It first asks for new reports if a reachable voter seems to lag, because a new
// leader reports before its followers have responded, and then not for several seconds.
func (k *kafkaCluster) status() cluster.Status {
	c := k.member.cluster
	status, last := c.LastStatus(), k.recheckedAt.Load()
	lags := slices.ContainsFunc(status.Groups, func(g cluster.GroupStatus) bool {
		return g.Leader != "" && slices.ContainsFunc(g.Members, func(m cluster.MemberStatus) bool { return m.Voter && m.Up && !m.CaughtUp })
	})
	if !lags || last != nil && time.Since(*last) < kafkaRecheckInterval || !k.recheckedAt.CompareAndSwap(last, new(time.Now())) {
		return status
	}
	c.ReportNow()
	time.Sleep(kafkaRecheckWait)
	return c.LastStatus()
}

// kafkaReplicaSet lists a group's voters, with the preferred leader first. Another assigned broker counts only while
// voters are missing, so that a planned move does not appear as under-replication.
func kafkaReplicaSet(g *cluster.GroupStatus, nodes map[string]kafka.Node) (set kafka.ReplicaSet) {
	voters, gone := 0, 0
	for _, m := range g.Members {
		if !m.Voter {
			continue
		}
		if voters++; !slices.Contains(set.All, m.Node) { // a broker with a new volume can be a member twice
			set.All = append(set.All, m.Node)
		}
		owned := nodes[m.Node].Owned
		if replaced := !m.Up && len(owned.Offline) == 0; replaced || owned.Leaderless {
			gone++
		}
		if m.Up && m.CaughtUp && m.State == "" {
			set.InSync = append(set.InSync, m.Node)
		}
	}
	for _, node := range g.Target {
		if len(set.All) < len(g.Target) && !slices.Contains(set.All, node) {
			set.All = append(set.All, node)
		}
	}
	for i, node := range set.All {
		if len(nodes[node].Owned.InSync) == 0 {
			set.Offline = append(set.Offline, node)
		}
		if slices.Index(g.Target, node) == 0 {
			set.All[0], set.All[i] = node, set.All[0]
		}
	}
	set.Leaderless = len(set.InSync) == 0 && gone > 0 && voters-gone <= voters/2
	return set
}
