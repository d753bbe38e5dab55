package kafka

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Special timestamps of a ListOffsets request.
const (
	latestTimestamp = -1 - iota
	earliestTimestamp
	highestTimestamp
	earliestLocalTimestamp
	latestTieredTimestamp
	earliestPendingUploadTimestamp
)

// timestampVersions has the first version of ListOffsets that permits each special timestamp.
var timestampVersions = map[int64]int16{
	latestTimestamp: 0, earliestTimestamp: 0, highestTimestamp: 7, earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingUploadTimestamp: 11,
}

// The timeout of ListOffsets version 10 applies only to tiered storage.
var (
	_ = handle(1, 11, (*conn).listOffsets)
	_ = handle(0, 2, (*conn).deleteRecords)
)

func (c *conn) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrListOffsetsResponse()
	lookups := offsetLookups{shardCalls: c.newShardCalls()}
	for _, topic := range req.Topics {
		t := kmsg.ListOffsetsResponseTopic{Topic: topic.Topic, Partitions: make([]kmsg.ListOffsetsResponseTopicPartition, len(topic.Partitions))}
		for i, wanted := range topic.Partitions {
			p := &t.Partitions[i]
			p.Partition, p.Timestamp, p.Offset, p.LeaderEpoch = wanted.Partition, -1, -1, -1
			if since, ok := timestampVersions[wanted.Timestamp]; wanted.Timestamp < 0 && (!ok || req.Version < since) {
				p.ErrorCode = c.readErrorCode(topic.Topic, errorf(kerr.UnsupportedVersion, "version %d does not support timestamp %d", req.Version, wanted.Timestamp))
			} else if err := lookups.start(topic.Topic, wanted.Timestamp, p); err != nil {
				p.ErrorCode = c.readErrorCode(topic.Topic, err)
			}
		}
		resp.Topics = append(resp.Topics, t)
	}
	c.runSearches(lookups.wait())
	return resp
}

// findPartition returns the stream that has a partition.
func (c *conn) findPartition(topic string, partition int32) (*stream.Stream, error) {
	st, err := c.findTopic(topic)
	if err != nil {
		return nil, err
	}
	return st, c.checkPartition(st, partition)
}

// callLeader authorizes a shard request and serves it on the shard's leader.
func callLeader[R wire.Message](ctx context.Context, c *conn, m wire.ShardRequest) (typed R, err error) {
	response, err := c.session.Request(ctx, m)
	if err != nil {
		return typed, err
	}
	typed, ok := response.(R)
	if !ok {
		return typed, errorf(kerr.UnknownServerError, "the shard's leader responded to %s with %s", m.MessageType(), response.MessageType())
	}
	return typed, nil
}

func (c *conn) deleteRecords(req *kmsg.DeleteRecordsRequest) kmsg.Response {
	ctx, cancel := c.adminContext(req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for _, topic := range req.Topics {
		t := kmsg.DeleteRecordsResponseTopic{Topic: topic.Topic}
		for _, wanted := range topic.Partitions {
			p := kmsg.DeleteRecordsResponseTopicPartition{Partition: wanted.Partition}
			var err error
			if p.LowWatermark, err = c.trim(ctx, topic.Topic, wanted.Partition, wanted.Offset); err != nil {
				p.ErrorCode = topicError(err, kerr.NotLeaderForPartition).code.Code
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// trim deletes the records below an offset, or all records if it is -1. It returns the new oldest offset.
func (c *conn) trim(ctx context.Context, topic string, partition int32, before int64) (int64, error) {
	m, err := c.trimRequest(ctx, topic, partition, before)
	if err != nil {
		c.auditUnsent(topic, partition, topicError(err, kerr.NotLeaderForPartition).code.Code, func(ref wire.StreamRef, shard uint32) wire.ShardRequest {
			return &wire.TrimBefore{StreamRef: ref, Shard: shard, Before: uint64(max(before, 0))}
		})
		return -1, err
	}
	done, err := callLeader[*wire.TrimOK](ctx, c, m)
	if err == nil {
		return int64(done.Oldest), nil
	}
	switch e := service.AsError(err); e.Reason {
	case stream.ReasonTrimPastTail:
		return -1, errOutOfRange
	case service.ReasonCompactPolicy:
		return -1, errorf(kerr.PolicyViolation, "%s", e.Message)
	}
	return -1, err
}

func (c *conn) trimRequest(ctx context.Context, topic string, partition int32, before int64) (*wire.TrimBefore, error) {
	st, err := c.findPartition(topic, partition)
	if err != nil {
		return nil, err
	}
	if before == -1 {
		b, _, err := c.session.CheckLeaderOffset(ctx, st.Name, uint32(partition), math.MaxUint64) // makes the leader confirm its mark
		if err != nil {
			return nil, err
		}
		before = int64(b.End)
	}
	if before < 0 {
		return nil, errOutOfRange
	}
	return &wire.TrimBefore{StreamRef: st.Name.Ref(), Shard: uint32(partition), Before: uint64(before), Unconditional: true, ObeyPolicy: true}, nil
}
