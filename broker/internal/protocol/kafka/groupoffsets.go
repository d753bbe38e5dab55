package kafka

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/wire"
)

// offsetEntryBytes estimates the memory of a topic or partition in an OffsetFetch response, without its strings.
const offsetEntryBytes = 96

// Version 10 replaces topic names with IDs. A program that sets only names would negotiate it and fail.
var (
	_ = handle(2, 9, (*conn).offsetCommit)
	_ = handle(1, 9, (*conn).offsetFetch)
	_ = handle(0, 0, (*conn).offsetDelete)
)

// offsetCommit rejects a member of an unknown group with UNKNOWN_MEMBER_ID, so that it rejoins. Version 9 also allows
// GROUP_ID_NOT_FOUND, but Java's classic consumer fails on that, and the coordinator forgets a group with its last member.
func (c *conn) offsetCommit(req *kmsg.OffsetCommitRequest) kmsg.Response {
	accepted := c.coordinate(c.memberRequest(wire.KafkaCommit, req.Group, req.MemberID, req.InstanceID, req.Generation))
	resp, calls := kmsg.NewPtrOffsetCommitResponse(), c.newOffsetCalls(req.Group)
	defer calls.wait()
	for _, t := range req.Topics {
		partitions := make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.OffsetCommitResponseTopic{Topic: t.Topic, Partitions: partitions})
		for i, p := range t.Partitions {
			out, metadata := &partitions[i], orEmpty(p.Metadata)
			switch out.Partition = p.Partition; {
			case accepted.Code != 0:
				out.ErrorCode = accepted.Code
			case len(metadata) > kafkagroups.MaxMetadataBytes:
				out.ErrorCode = kerr.OffsetMetadataTooLarge.Code
			default:
				calls.start(t.Topic, p.Partition, func(ref wire.GroupRef) wire.ShardRequest {
					return &wire.KafkaOffsetCommit{
						GroupRef: ref, Offset: p.Offset, Metadata: []byte(metadata), Fence: accepted.Fence,
						Simple: req.Generation < 0, RetentionMS: max(req.RetentionTimeMillis, 0),
					}
				}, func(_ []wire.KafkaOffset, code int16) { out.ErrorCode = code })
			}
		}
	}
	return resp
}

func (c *conn) offsetFetch(req *kmsg.OffsetFetchRequest) kmsg.Response {
	if req.Version < 8 {
		return c.fetchOneGroup(req)
	}
	resp, deadline := kmsg.NewPtrOffsetFetchResponse(), time.Now().Add(groupBatchTimeout)
	var reserved int64
	defer func() { c.session.ReleaseResponse(reserved) }()
	full := false
	for i, g := range req.Groups { // the member's ID and epoch do not apply to classic groups
		if full || !time.Now().Before(deadline) {
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: kerr.CoordinatorLoadInProgress.Code})
			continue
		}
		entry, size := groupEntry(g.Group, c.fetchOneGroup(oneGroupRequest(&g, req.RequireStable)))
		if resp.Groups = append(resp.Groups, entry); size > 0 && i < len(req.Groups)-1 { // respond charges the whole response
			if full = c.session.ReserveResponse(size) != nil; !full {
				reserved += size
			}
		}
	}
	return resp
}

// oneGroupRequest converts a group's part of a request to version 7.
func oneGroupRequest(g *kmsg.OffsetFetchRequestGroup, requireStable bool) *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: g.Group, RequireStable: requireStable}
	if g.Topics != nil { // null means all topics, and an empty list none
		req.Topics = make([]kmsg.OffsetFetchRequestTopic, len(g.Topics))
	}
	for i, t := range g.Topics {
		req.Topics[i] = kmsg.OffsetFetchRequestTopic{Topic: t.Topic, Partitions: t.Partitions}
	}
	return req
}

// groupEntry converts a response of version 7 to a group's entry in later versions, and estimates its memory.
func groupEntry(group string, resp *kmsg.OffsetFetchResponse) (entry kmsg.OffsetFetchResponseGroup, size int64) {
	entry.Group, entry.ErrorCode = group, resp.ErrorCode
	for _, t := range resp.Topics {
		partitions := make([]kmsg.OffsetFetchResponseGroupTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			partitions[i] = kmsg.OffsetFetchResponseGroupTopicPartition(p)
			size += int64(offsetEntryBytes + len(orEmpty(p.Metadata)))
		}
		entry.Topics = append(entry.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, Partitions: partitions})
		size += int64(offsetEntryBytes + len(t.Topic))
	}
	return entry, size
}

// fetchOneGroup serves OffsetFetch up to version 7.
func (c *conn) fetchOneGroup(req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	resp := kmsg.NewPtrOffsetFetchResponse()
	if !kafkagroups.ValidName(req.Group) {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		c.logCoordinatorCode(req.Group, resp.ErrorCode)
	} else if req.Topics == nil && req.Version >= 2 {
		resp.Topics, resp.ErrorCode = c.allOffsets(req.Group)
		return resp
	}
	resp.Topics = c.newOffsetCalls(req.Group).fetch(req.Topics, resp.ErrorCode)
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			// The only error of a partition that consumers retry is the one that RequireStable allows.
			if req.RequireStable && p.ErrorCode == kerr.CoordinatorLoadInProgress.Code {
				t.Partitions[i].ErrorCode = kerr.UnstableOffsetCommit.Code
			} else {
				resp.ErrorCode = cmp.Or(resp.ErrorCode, p.ErrorCode)
			}
		}
	}
	if c.requeriesStale {
		releaseReadablePartitions(resp.Topics)
	}
	return resp
}

// allOffsets returns a group's committed offsets, and an entry with an error for each partition that cannot be read. It
// fails as a whole only if the group is known to use the topic of such a partition.
func (c *conn) allOffsets(group string) (all []kmsg.OffsetFetchResponseTopic, code int16) {
	list := c.coordinate(c.groupRequest(wire.KafkaList, group))
	topics, code := c.topicsOfGroup(list, group)
	if code == kerr.CoordinatorNotAvailable.Code || code == kerr.NotCoordinator.Code { // librdkafka's admin client crashes on these
		return nil, kerr.CoordinatorLoadInProgress.Code
	}
	if code != 0 {
		return nil, code
	}
	calls, confirmed := c.newOffsetCalls(group), make([]int16, len(topics))
	for i, t := range topics {
		calls.confirmPartitionCount(t.Topic, int32(len(t.Partitions)), &confirmed[i])
	}
	fetched := calls.fetch(topics, 0)
	if code := cmp.Or(confirmed...); code != 0 {
		return nil, code
	}
	for _, t := range fetched {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return nil, p.ErrorCode
			}
		}
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.OffsetFetchResponseTopicPartition) bool { return p.Offset == -1 })
		if len(t.Partitions) > 0 {
			all = append(all, t)
		}
	}
	var unread []kmsg.OffsetFetchRequestTopic
	for topic, shards := range list.Unread {
		t := kmsg.OffsetFetchRequestTopic{Topic: topic}
		for _, shard := range shards {
			t.Partitions = append(t.Partitions, int32(shard))
		}
		unread = append(unread, t)
	}
	return append(all, c.newOffsetCalls(group).fetch(unread, kerr.CoordinatorLoadInProgress.Code)...), 0
}

// fetch returns an entry for each partition, with offset -1 if it has no commit or does not exist. If failure is not 0,
// every entry has that code. A partition that is named again is omitted, so that metadata is never multiplied. It waits
// for all calls, including those that were started earlier.
func (o *offsetCalls) fetch(topics []kmsg.OffsetFetchRequestTopic, failure int16) (all []kmsg.OffsetFetchResponseTopic) {
	seen := make(map[topicPartition]bool)
	defer o.wait()
	for _, t := range topics {
		partitions := make([]kmsg.OffsetFetchResponseTopicPartition, 0, len(t.Partitions))
		for _, p := range t.Partitions {
			if seen[topicPartition{t.Topic, p}] {
				continue
			}
			seen[topicPartition{t.Topic, p}] = true
			partitions = append(partitions, kmsg.OffsetFetchResponseTopicPartition{Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: failure})
			if out := &partitions[len(partitions)-1]; failure == 0 {
				o.start(t.Topic, p, func(ref wire.GroupRef) wire.ShardRequest { return &wire.KafkaOffsetFetch{GroupRef: ref} },
					func(offsets []wire.KafkaOffset, code int16) {
						if len(offsets) > 0 {
							out.Offset, *out.Metadata = offsets[0].Offset, string(offsets[0].Metadata)
						} else if code != kerr.UnknownTopicOrPartition.Code {
							out.ErrorCode = code
						}
					})
			}
		}
		all = append(all, kmsg.OffsetFetchResponseTopic{Topic: t.Topic, Partitions: partitions})
	}
	return all
}

// topicsOfGroup returns all partitions of the topics on which a group may have offsets, or an error code.
func (c *conn) topicsOfGroup(list *wire.KafkaGroupResult, group string) (topics []kmsg.OffsetFetchRequestTopic, code int16) {
	info, code := findGroup(list, group)
	for _, topic := range info.Streams {
		if len(list.Unread[topic]) > 0 {
			return nil, kerr.CoordinatorLoadInProgress.Code
		}
		name, err := c.streamName(topic)
		if err != nil { // wire.KafkaAnyStream
			continue
		}
		d, e := c.session.Describe(name, nil)
		if e != nil {
			return nil, c.groupErrorCode(group, e, kerr.CoordinatorLoadInProgress)
		}
		t := kmsg.OffsetFetchRequestTopic{Topic: topic}
		for p := range int32(d.Shards) {
			t.Partitions = append(t.Partitions, p)
		}
		topics = append(topics, t)
	}
	return topics, code
}

// confirmPartitionCount starts a call that sets *result to an error code unless a topic has at most count partitions.
// The count can be stale, whereas a request for an offset fails as unknown only with a current catalog.
func (o *offsetCalls) confirmPartitionCount(topic string, count int32, result *int16) {
	o.start(topic, count, func(ref wire.GroupRef) wire.ShardRequest { return &wire.KafkaOffsetFetch{GroupRef: ref} },
		func(_ []wire.KafkaOffset, code int16) {
			if code == 0 {
				name, _ := o.c.streamName(topic) // start has validated the topic
				o.c.svc.RefreshShards(name)
				*result = kerr.CoordinatorLoadInProgress.Code
			} else if code != kerr.UnknownTopicOrPartition.Code {
				*result = code
			}
		})
}

func (c *conn) offsetDelete(req *kmsg.OffsetDeleteRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetDeleteResponse()
	info, code := c.describeGroup(req.Group, c.lister(req.Group))
	switch {
	case code != 0:
		resp.ErrorCode = code
	case info.State == kafkagroups.StateDead:
		resp.ErrorCode = kerr.GroupIDNotFound.Code
	case len(info.Members) > 0 && info.ProtocolType != consumerProtocol:
		resp.ErrorCode = kerr.NonEmptyGroup.Code
	}
	auditUnsent := func(topic string, partition int32, code int16) {
		c.auditUnsent(topic, partition, code, func(ref wire.StreamRef, shard uint32) wire.ShardRequest {
			return &wire.KafkaOffsetDelete{GroupRef: wire.GroupRef{StreamRef: ref, Shard: shard, Group: req.Group}}
		})
	}
	if resp.ErrorCode != 0 {
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				auditUnsent(t.Topic, p.Partition, resp.ErrorCode)
			}
		}
		return resp
	}
	calls := c.newOffsetCalls(req.Group)
	for _, t := range req.Topics {
		partitions := make([]kmsg.OffsetDeleteResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.OffsetDeleteResponseTopic{Topic: t.Topic, Partitions: partitions})
		subscribed := len(info.Members) > 0 && slices.Contains(info.Streams, t.Topic)
		for i, p := range t.Partitions {
			out := &partitions[i]
			if out.Partition = p.Partition; subscribed {
				out.ErrorCode = c.subscribedCode(t.Topic, p.Partition)
				auditUnsent(t.Topic, p.Partition, out.ErrorCode)
				continue
			}
			calls.start(t.Topic, p.Partition, func(ref wire.GroupRef) wire.ShardRequest { return &wire.KafkaOffsetDelete{GroupRef: ref} },
				func(_ []wire.KafkaOffset, code int16) { out.ErrorCode = code })
		}
	}
	calls.wait()
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.CoordinatorLoadInProgress.Code { // clients retry only the error of the whole request
				resp.ErrorCode = p.ErrorCode
			}
		}
	}
	return resp
}

// subscribedCode returns the code of OffsetDelete for a topic that the group subscribes to.
func (c *conn) subscribedCode(topic string, partition int32) int16 {
	if _, err := c.findPartition(topic, partition); err != nil {
		if code := topicError(err, kerr.CoordinatorLoadInProgress).code.Code; code == kerr.UnknownTopicOrPartition.Code {
			return code
		}
	}
	return kerr.GroupSubscribedToTopic.Code
}
