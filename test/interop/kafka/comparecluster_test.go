//go:build kafka && kafkapeers

package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestResponsesMatchApacheKafkaCluster compares three brokers of each. It checks the state that must survive a fault,
// and then runs the whole script of the one-broker comparison on the remaining brokers.
func TestResponsesMatchApacheKafkaCluster(t *testing.T) {
	for _, fault := range []string{"healthy", "follower-lost", "leader-lost"} {
		t.Run(fault, func(t *testing.T) {
			var ours, theirs *transcript
			completed := t.Run("Felix", func(t *testing.T) {
				ours = startTestCluster(t, "--kafka-auto-create-topics").transcript(t)
				runFaultScript(ours, fault)
				runScript(ours)
			}) && t.Run("Kafka", func(t *testing.T) {
				theirs = startApacheCluster(t)
				theirs.versions = ours.versions
				runFaultScript(theirs, fault)
				runScript(theirs)
			})
			if completed && theirs != nil {
				compareTranscripts(t, ours, theirs, clusterDifferences(t, fault))
			}
		})
	}
}

// clusterDifferences returns the differences of one broker, and those that a cluster adds after a fault.
func clusterDifferences(t *testing.T, fault string) map[string]bool {
	t.Helper()
	intended := readDifferences(t, "testdata/differences.txt")
	for line := range readDifferences(t, "testdata/cluster-differences.txt") {
		if scope, difference, _ := strings.Cut(line, " "); scope == "all" || scope == fault {
			intended[difference] = true
		}
	}
	return intended
}

// runFaultScript stores records, a producer's state, a group and an offset, applies the fault, and then uses them.
// The partition's leader is also the group coordinator.
func runFaultScript(s *transcript, fault string) {
	const group = "survivor"
	c, live := s.connect(), s.cluster.addrs
	until(c, metadata(false), func(r *kmsg.MetadataResponse) bool { return len(r.Brokers) == len(live) })
	offsets := &kmsg.OffsetFetchRequest{Version: 7, Group: group}
	useCoordinator := func() {
		s.addr = c.coordinator(0)
		until(c, offsets, func(r *kmsg.OffsetFetchResponse) bool { return r.ErrorCode == 0 })
	}
	useCoordinator()
	topic := c.createLedBy(s.addr)
	s.recordReplicas("before the fault", topic, live)

	initialize := kmsg.NewPtrInitProducerIDRequest()
	until(c, initialize, func(r *kmsg.InitProducerIDResponse) bool { return r.ErrorCode == 0 })
	id := as[*kmsg.InitProducerIDResponse](s.t, c.do("", initialize)).ProducerID
	records := func(first int32, texts ...string) kmsg.Request {
		return produce(topic, 0, batch(values(texts...), func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = id, 0, first }))
	}
	c.do("before the fault", records(0, "a", "b"))
	member := memberID(s.t, c.do("", join(group, "", nil)))
	c.do("before the fault", join(group, member, nil))
	c.do("before the fault", syncGroup(group, member, 1, member))
	c.do("before the fault", commit(group, member, 1, topic, 0, new("before")))

	switch leader := c.leader(topic, 0); fault {
	case "follower-lost":
		live = s.kill(without(live, leader)[0])
	case "leader-lost":
		live = s.kill(leader)
	}
	s.recordReplicas("after the fault", topic, live)
	useCoordinator()
	c.awaitPartitions(topic, 1)

	c.do("earliest after the fault", listOffsets(topic, 0, -2))
	c.do("latest after the fault", listOffsets(topic, 0, -1))
	c.do("time after the fault", listOffsets(topic, 0, producerTime+1))
	c.do("after the fault", fetch(topic, 0, 0))
	c.do("at the end after the fault", fetch(topic, 0, 2))
	c.do("duplicate after the fault", records(0, "a", "b"))
	c.do("after the fault", records(2, "c"))
	c.do("across the fault", fetch(topic, 0, 2))
	follower := s.connectTo(without(live, c.leader(topic, 0))[0])
	follower.do("at a follower", listOffsets(topic, 0, -2))
	follower.do("at a follower", records(3, "d"))

	c.do("after the fault", heartbeat(group, member, 1))
	s.connectTo(without(live, s.addr)[0]).do("at another broker", heartbeat(group, member, 1))
	c.describe("after the fault", group)
	c.do("after the fault", offsets)
	c.do("old generation after the fault", commit(group, member, 0, topic, 0, nil))
	c.do("after the fault", commit(group, member, 1, topic, 0, new("after")))
	c.do("new commit after the fault", offsets)
	c.do("after the fault", leave(group, member, nil))
	c.do("after the fault", &kmsg.DeleteGroupsRequest{Groups: []string{group}})
}

// createLedBy creates topics with one partition until the broker at addr leads one. The transcript names that topic
// "replicated".
func (c connection) createLedBy(addr string) string {
	for i := range 100 {
		topic := fmt.Sprint("candidate-", i)
		resp := as[*kmsg.CreateTopicsResponse](c.t, c.do("", createTopics(newTopic(topic, 1, 3, "retention.ms", "-1"))))
		if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
			c.t.Fatalf("create %s: %v", topic, err)
		}
		if c.awaitPartitions(topic, 1); c.leader(topic, 0) == addr {
			c.aliases = append(c.aliases, topic, "replicated")
			return topic
		}
	}
	c.t.Fatalf("%s leads none of 100 topics", addr)
	return ""
}

// recordReplicas waits until each live broker lists exactly the live brokers with their racks, all in sync and one as
// the leader. It then records the responses.
func (s *transcript) recordReplicas(step, topic string, live []string) {
	for i, addr := range live {
		c := s.connectTo(addr)
		until(c, metadata(false, topic), func(r *kmsg.MetadataResponse) bool {
			if len(r.Topics[0].Partitions) == 0 {
				return false
			}
			p := r.Topics[0].Partitions[0]
			for _, b := range r.Brokers {
				addr := fmt.Sprint(b.Host, ":", b.Port)
				inRack := b.Rack != nil && *b.Rack == rackOf(slices.Index(s.cluster.addrs, addr))
				if !inRack || !slices.Contains(live, addr) || !slices.Contains(p.ISR, b.NodeID) || !slices.Contains(p.Replicas, b.NodeID) {
					return false
				}
			}
			return len(r.Brokers) == len(live) && len(p.ISR) == len(live) && slices.Contains(p.ISR, p.Leader) &&
				len(p.OfflineReplicas) == len(p.Replicas)-len(live)
		})
		c.do(fmt.Sprint(step, " at broker ", i), metadata(false, topic))
	}
}
