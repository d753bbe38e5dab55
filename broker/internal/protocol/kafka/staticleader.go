package kafka

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/wire"
)

// resumeLeadership returns the result of a static member's first join, and reports whether the member must skip the
// assignment. The leader of a stable group keeps the assignment, but needs all subscriptions to watch for added partitions
// (KIP-814). They come from a description of the group, which coordinators and relays of every version provide.
func (c *conn) resumeLeadership(join *wire.KafkaGroup, joined *wire.KafkaGroupResult, canSkip bool) (_ *wire.KafkaGroupResult, skips bool) {
	describe := c.groupRequest(wire.KafkaDescribe, join.Group)
	describe.Granted = slices.Concat(join.Granted, join.Member.Streams)
	switch r := c.coordinate(describe); {
	case r.Code != 0: // the client repeats its first join
		return r, false
	case r.Info.State != kafkagroups.StateStable || r.Info.Generation != joined.Info.Generation || r.Info.Leader != joined.MemberID:
		// The member is a follower, or its sync fails because of a rebalance.
	case c.hasOutdatedAssignment(&r.Info): // the leader would notice only later changes
		join.Member.ID = joined.MemberID
		return c.coordinate(join), false // the leader's second join starts a rebalance
	case canSkip:
		return &wire.KafkaGroupResult{MemberID: joined.MemberID, Info: r.Info}, true
	}
	return joined, false
}

// hasOutdatedAssignment reports whether a topic of a stable group may not end at its last assigned partition.
func (c *conn) hasOutdatedAssignment(group *wire.KafkaGroupInfo) bool {
	if group.ProtocolType != consumerProtocol {
		return false
	}
	assigned := make(map[string]int)
	for _, k := range group.Members {
		var a kmsg.ConsumerMemberAssignment
		if len(k.Assignment) > 0 && a.ReadFrom(k.Assignment) != nil { // the clients have their own format
			return false
		}
		for _, t := range a.Topics {
			for _, p := range t.Partitions {
				assigned[t.Topic] = max(assigned[t.Topic], int(p)+1)
			}
		}
	}
	refreshUntil := time.Now().Add(relayRefreshTime)
	return slices.ContainsFunc(group.Streams, func(topic string) bool {
		if topic == wire.KafkaAnyStream {
			return false
		}
		c.refreshTopic(topic, time.Now().Before(refreshUntil))
		st, err := c.findTopic(topic)
		if err != nil {
			return errors.Is(topicError(err, kerr.LeaderNotAvailable).code, kerr.LeaderNotAvailable)
		}
		return len(st.Places()) != assigned[topic]
	})
}
