package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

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

// substitutes returns Metadata entries that give each unreachable broker's ID the address of a reachable one. franz-go keeps
// fetching from a preferred replica's ID until the partition's leader or epoch changes, but it does adopt a new address.
// A request for no topics lists the brokers for a tool, and gets no substitutes.
func (c *conn) substitutes(req *kmsg.MetadataRequest, v *clusterView) (entries []kmsg.MetadataResponseBroker) {
	if !c.srv.cfg.FollowerFetching || !c.isFranzGo || req.Topics != nil && len(req.Topics) == 0 {
		return nil
	}
	listed := v.all()
	for _, node := range v.Nodes {
		id := brokerID(node.Addr)
		if node.Addr != "" && node.Zone != "" && !slices.ContainsFunc(listed, func(b broker) bool { return b.id == id }) {
			entries = append(entries, kmsg.MetadataResponseBroker{NodeID: id, Host: listed[0].host, Port: listed[0].port})
			listed = append(listed, broker{id: id})
		}
	}
	return entries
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
	if p.reader.mayLag || p.selected {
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
