package kafka

import "github.com/twmb/franz-go/pkg/kerr"

// zone returns the consumer's client.rack. It is empty while partitions take turns, because a follower would have to admit
// each of them again in every fetch.
func (f *fetch) zone() string {
	if f.c.readers.parked != nil || !f.c.srv.cfg.FollowerFetching {
		return ""
	}
	return f.rack
}

// handBack names another broker for each partition that this broker neither leads nor can serve. franz-go does not leave a
// preferred replica because of an error.
func (f *fetch) handBack() {
	if f.rack == "" || !f.c.srv.cfg.FollowerFetching {
		return
	}
	var view *clusterView
	for i := range f.partitions {
		p := &f.partitions[i]
		if p.code != kerr.NotLeaderForPartition.Code {
			continue
		}
		st, err := f.c.findPartition(p.topic, p.index)
		if err != nil {
			continue
		}
		if _, leader := st.Places()[p.index].Here(); leader != nil {
			if view == nil {
				view = f.c.clusterView()
			}
			p.preferred = view.fallback(leader.NodeID, f.c.svc.MayFollow(st, uint32(p.index), f.rack))
		}
	}
}

// fallback returns the ID of the leader or, if that is unknown, of another broker that can proxy. It prefers brokers that
// respond, but an isolated broker has none. It returns -1 if no other address is known. Unless this broker may be the
// consumer's follower, only a leader that responds qualifies, because brokers without a leader would name each other.
func (v *clusterView) fallback(leader string, asFollower bool) int32 {
	best, bestScore := int32(-1), -1
	for name, node := range v.Nodes {
		if !asFollower && (name != leader || v.others[name] == "") {
			continue
		}
		score := 0
		if v.others[name] != "" {
			score = 2
		}
		if name == leader {
			score++
		}
		if id := brokerID(node.Addr); node.Addr != "" && id != v.self.id && score > bestScore {
			best, bestScore = id, score
		}
	}
	return best
}

// preferFollower reports whether the leader sends the consumer to a replica in its rack instead of returning records.
func (f *fetch) preferFollower(p *fetchedPartition) bool {
	if p.reader.mirrored || p.selected {
		return false
	}
	p.selected = true
	to := p.reader.PreferredFollower()
	if to == nil {
		return false
	}
	view := f.c.brokers()
	if b := view.serving(to.NodeID); b != view.self {
		p.preferred, p.full = b.id, true // a full partition ends the long poll
	}
	return p.full
}
