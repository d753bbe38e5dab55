//go:build chaos

package process

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// The steps of the ageing test that add members to the cluster and to Kafka groups.

// fillRemovedBrokers adds and removes new instances of the spare broker.
func (a *ageing) fillRemovedBrokers() {
	const limit = 256
	node := a.spare.NodeID()
	var sizes []float64
	for range limit + 4 {
		a.spare.Spawn()
		a.Until("the spare broker has joined", func() bool {
			s, err := a.Status()
			return err == nil && slices.ContainsFunc(s.Brokers, func(b admin.ClusterBroker) bool { return b.Node == node })
		})
		testkit.Must(a.T, a.api.DrainBroker(a.T.Context(), node, ""))
		a.UntilDrained(a.spare)
		a.spare.Kill()
		testkit.Must(a.T, a.api.RemoveBroker(a.T.Context(), node, false, ""))
		testkit.Must(a.T, a.spare.Wipe())
		sizes = append(sizes, a.historyBytes("removed_brokers"))
	}
	a.expectEqual("removals that made the history grow", len(slices.Compact(sizes)), limit)
	a.UntilSettled()
}

// joinKafkaGroup joins as a static member with the longest session.
func joinKafkaGroup(ctx context.Context, c *kafkatest.Client, group, instance string) (*kmsg.JoinGroupResponse, error) {
	const sessionMillis = 30 * 60 * 1000
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"traffic"}}
	joined, err := kafkatest.Call[*kmsg.JoinGroupResponse](ctx, c, &kmsg.JoinGroupRequest{
		Version: 7, Group: group, InstanceID: &instance, SessionTimeoutMillis: sessionMillis, RebalanceTimeoutMillis: sessionMillis,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})
	if err != nil {
		return nil, err
	}
	return joined, kerr.ErrorForCode(joined.ErrorCode)
}

// fillKafkaGroup joins one group until it refuses members. The group belongs to otherTenant, because it needs most of a
// tenant's memory. A broker has fewer connections than a group has members, so each member disconnects while it waits for
// the rebalance.
func (a *ageing) fillKafkaGroup() {
	const limit, group = 10_000, "large"
	token, err := a.mint("consumer")
	testkit.Must(a.T, err)
	join := func(ctx context.Context, instance int, wait time.Duration) error {
		c := a.kafka()
		c.User, c.Token = otherTenant, token
		defer c.Close()
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		_, err := joinKafkaGroup(ctx, c, group, strconv.Itoa(instance))
		return err
	}
	c := a.kafka()
	c.User, c.Token = otherTenant, token
	members, sent := 0, 0
	for members < limit && sent < 3*limit { // a member can disconnect before its request arrives
		a.each("join the large Kafka group", limit-members, func(ctx context.Context, i int) error {
			if e, ok := errors.AsType[*kerr.Error](join(ctx, sent+i, 150*time.Millisecond)); ok && e.Code != kerr.GroupMaxSizeReached.Code {
				return e
			}
			return nil
		})
		described, err := kafkatest.Call[*kmsg.DescribeGroupsResponse](a.T.Context(), c, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{group}})
		c.Close()
		testkit.Must(a.T, err)
		testkit.Must(a.T, kerr.ErrorForCode(described.Groups[0].ErrorCode))
		members, sent = len(described.Groups[0].Members), sent+limit-members
	}
	a.expectEqual("members of the large Kafka group", members, limit)
	a.expectEqual("join of a further member", join(a.T.Context(), sent, chaoskit.WaitTimeout), error(kerr.GroupMaxSizeReached))
}

// fillKafkaMembers joins groups with large assignments until the catalog stores no more for the tenant.
func (a *ageing) fillKafkaMembers() {
	const groups, assignmentBytes, limit = 48, 100 << 10, 4 << 20
	assignment := make([]byte, assignmentBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(assignment) // incompressible; Read never fails
	a.eachKafka("join Kafka group", groups, func(ctx context.Context, c *kafkatest.Client, i int) error {
		group := "members" + strconv.Itoa(i)
		joined, err := joinKafkaGroup(ctx, c, group, group)
		if err != nil {
			return err
		}
		synced, err := kafkatest.Call[*kmsg.SyncGroupResponse](ctx, c, &kmsg.SyncGroupRequest{
			Version: 4, Group: group, InstanceID: &group, MemberID: joined.MemberID, Generation: joined.Generation,
			GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment}},
		})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(synced.ErrorCode)
	})
	if got := a.historyBytes("kafka_members"); got < limit-2*assignmentBytes || got > limit {
		a.T.Errorf("stored Kafka members: got %.0f bytes, want just below %d", got, limit)
	}
}
