//go:build kafka && kafkapeers

package kafka

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
)

// producerTime is the timestamp of each batch's first record, in October 2025.
const producerTime = 1_760_000_000_000

func runScript(s *transcript) {
	c := s.connect()
	c.do("current", &kmsg.ApiVersionsRequest{ClientSoftwareName: "script", ClientSoftwareVersion: "1"})
	s.connect().do("without SASL", &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
	s.connect().do("without SASL", &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00user\x00password")})
	c.topicScript()
	c.placementScript()
	c.configScript()
	c.produceScript()
	c.idempotenceScript()
	c.fetchScript()
	c.offsetScript()
	c.commitScript()
	c.groupScript()
	c.staticMemberScript()
	c.transactionScript()
}

// until repeats a request until done accepts the response. Apache Kafka applies many changes after it has responded.
func until[R kmsg.Response](c connection, req kmsg.Request, done func(R) bool) {
	c.t.Helper()
	testkit.Retry(c.t, "the broker has applied a change", 20*time.Millisecond, func(context.Context) error {
		if resp := as[R](c.t, c.do("", req)); !done(resp) {
			return fmt.Errorf("got %+v", resp)
		}
		return nil
	})
}

func newTopic(name string, partitions int32, replicas int16, settings ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
	for pair := range slices.Chunk(settings, 2) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: pair[0], Value: &pair[1]})
	}
	return t
}

func createTopics(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Topics: topics, TimeoutMillis: 60_000}
}

func (c connection) create(topic string, partitions int32) {
	c.do(topic, createTopics(newTopic(topic, partitions, -1, "retention.ms", "-1")))
	c.awaitPartitions(topic, partitions)
}

func (c connection) awaitPartitions(topic string, count int32) {
	for p := range count {
		until(c, listOffsets(topic, p, -1), func(r *kmsg.ListOffsetsResponse) bool { return r.Topics[0].Partitions[0].ErrorCode == 0 })
	}
	// A new leader serves before the brokers learn that its followers are in sync.
	until(c, metadata(false, topic), func(r *kmsg.MetadataResponse) bool {
		return !slices.ContainsFunc(r.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.ISR) < len(p.Replicas)-len(p.OfflineReplicas)
		})
	})
}

func metadata(create bool, topics ...string) *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: create, Topics: []kmsg.MetadataRequestTopic{}}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return req
}

func (c connection) topicScript() {
	c.create("admin", 2)
	c.do("defaults", createTopics(newTopic("defaults", -1, -1)))
	c.do("errors", createTopics(
		newTopic("admin", 2, 1), newTopic("bad name", 1, 1), newTopic("", 1, 1), newTopic("..", 1, 1), newTopic("no-partitions", 0, 1),
		newTopic("no-replicas", 1, 0), newTopic("three-replicas", 1, 3), newTopic("unknown-setting", 1, 1, "colour", "red"),
		newTopic("bad-value", 1, 1, "retention.ms", "soon"), newTopic("bad-policy", 1, 1, "cleanup.policy", "shred"),
	))
	c.do("repeated", createTopics(newTopic("twice", 1, 1), newTopic("twice", 2, 1)))
	check := createTopics(newTopic("checked", 3, 1), newTopic("-dash", 1, 1), newTopic("wide", 257, 1), newTopic("append-time", 1, 1, "message.timestamp.type", "LogAppendTime"))
	check.ValidateOnly = true
	c.do("validate only", check)

	c.do("topics", metadata(false, "admin", "admin", "checked", "twice", "bad name"))
	c.do("no topics", metadata(false))
	// Java sends an empty name with an ID.
	c.do("unknown ID", &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(""), TopicID: [16]byte{1}}}})
	c.do("", metadata(true, "automatic")) // Apache Kafka responds before it has created the topic
	c.awaitPartitions("automatic", 1)
	for v := int16(1); v <= c.versions[kmsg.Metadata.Int16()]; v++ {
		req := metadata(false, "automatic")
		req.Version = v
		c.do(fmt.Sprint("version ", v), req)
	}
	for endpoints := range int8(3) {
		c.do(fmt.Sprint("endpoint type ", endpoints), &kmsg.DescribeClusterRequest{EndpointType: endpoints})
	}
	logDirs := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{
		{Topic: "automatic", Partitions: []int32{0, 7}}, {Topic: "missing", Partitions: []int32{0}},
	}}
	// A follower can open its log after the leader has begun to serve.
	until(c, logDirs, func(r *kmsg.DescribeLogDirsResponse) bool { return len(r.Dirs) > 0 && len(r.Dirs[0].Topics) > 0 })
	c.do("named partitions", logDirs)

	grow := func(step, topic string, count int32, validateOnly bool) {
		c.do(step, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}, TimeoutMillis: 60_000, ValidateOnly: validateOnly})
	}
	grow("validate only", "admin", 9, true)
	grow("more", "admin", 3, false)
	c.awaitPartitions("admin", 3)
	grow("same", "admin", 3, false)
	grow("fewer", "admin", 1, false)
	grow("unknown topic", "missing", 2, false)
	c.do("added partitions", metadata(false, "admin"))

	c.do("topics", &kmsg.DeleteTopicsRequest{TopicNames: []string{"defaults", "missing", "bad name"}, TimeoutMillis: 60_000})
	until(c, metadata(false, "defaults"), func(r *kmsg.MetadataResponse) bool { return r.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code })
	c.do("deleted topic", createTopics(newTopic("defaults", 1, 1)))
}

func (c connection) configScript() {
	describe := func(topic string, names ...string) *kmsg.DescribeConfigsRequest {
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: names}}}
	}
	alter := func(step, topic, name string, op kmsg.IncrementalAlterConfigOp, value *string) {
		c.do(step, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: value}},
		}}})
	}
	await := func(step, name, value string) {
		req := describe("automatic", name)
		until(c, req, func(r *kmsg.DescribeConfigsResponse) bool { return *r.Resources[0].Configs[0].Value == value })
		c.do(step, req)
	}
	const set = kmsg.IncrementalAlterConfigOpSet
	c.do("defaults", describe("automatic", "cleanup.policy", "retention.ms", "retention.bytes", "message.timestamp.type", "colour"))
	c.do("unknown topic", describe("missing"))
	c.do("invalid topic", describe("bad name"))
	alter("set", "automatic", "retention.bytes", set, new("1000000000"))
	await("after set", "retention.bytes", "1000000000")
	alter("delete", "automatic", "retention.bytes", kmsg.IncrementalAlterConfigOpDelete, nil)
	await("after delete", "retention.bytes", "-1")
	alter("compact", "automatic", "cleanup.policy", set, new("compact"))
	await("compacted", "cleanup.policy", "compact")
	alter("append", "automatic", "cleanup.policy", kmsg.IncrementalAlterConfigOpAppend, new("delete"))
	await("appended", "cleanup.policy", "compact,delete")
	c.do("replace", &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "automatic",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new("5000")}},
	}}})
	await("replaced", "max.message.bytes", "5000")
	alter("null value", "automatic", "retention.ms", set, nil)
	alter("bad value", "automatic", "retention.ms", set, new("soon"))
	alter("unknown setting", "automatic", "colour", set, new("red"))
	alter("unknown topic", "missing", "retention.ms", set, new("60000"))
}

func values(texts ...string) (records []kmsg.Record) {
	for _, text := range texts {
		records = append(records, kmsg.Record{Value: []byte(text)})
	}
	return records
}

// batch encodes records. The change function, if not nil, edits the header before the checksum is computed.
func batch(records []kmsg.Record, change func(*kmsg.RecordBatch)) []byte {
	n := int32(len(records))
	b := kmsg.RecordBatch{
		Magic: 2, PartitionLeaderEpoch: -1, NumRecords: n, LastOffsetDelta: n - 1, FirstTimestamp: producerTime, MaxTimestamp: producerTime + int64(n) - 1,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i, r := range records {
		r.OffsetDelta, r.TimestampDelta64 = int32(i), int64(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	if change != nil {
		change(&b)
	}
	return kafkatest.EncodeBatch(&b)
}

func produce(topic string, partition int32, data []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: data}},
	}}}
}

func (c connection) produceScript() {
	c.create("produce", 2)
	one := batch(values("a"), nil)
	for v := int16(3); v <= c.versions[kmsg.Produce.Int16()]; v++ {
		req := produce("produce", 0, one)
		req.Version = v
		c.do(fmt.Sprint("version ", v), req)
	}
	for _, acks := range []int16{0, 1, 2} {
		req := produce("produce", 0, one)
		if req.Acks = acks; acks == 0 {
			c.send(req)
		} else {
			c.do(fmt.Sprint("acks ", acks), req)
		}
	}
	c.do("unknown topic", produce("missing", 0, one))
	c.do("invalid topic", produce("bad name", 0, one))
	c.do("unknown partition", produce("produce", 2, one))
	c.do("negative partition", produce("produce", -1, one))

	corrupt := bytes.Clone(one)
	corrupt[len(corrupt)-2] ^= 1
	for step, data := range map[string][]byte{
		"wrong checksum":   corrupt,
		"truncated batch":  one[:len(one)-1],
		"no batch":         {},
		"two batches":      slices.Concat(one, one),
		"no records":       batch(nil, nil),
		"wrong count":      batch(values("a"), func(b *kmsg.RecordBatch) { b.NumRecords, b.LastOffsetDelta = 2, 1 }),
		"wrong last delta": batch(values("a"), func(b *kmsg.RecordBatch) { b.LastOffsetDelta = 5 }),
		"control batch":    batch(values("a"), func(b *kmsg.RecordBatch) { b.Attributes = 0x20 }),
		"invalid gzip":     batch(values("a"), func(b *kmsg.RecordBatch) { b.Attributes = 1 }),
		"no sequence":      batch(values("a"), func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch = 1, 0 }),
	} {
		c.do(step, produce("produce", 0, data))
	}
	c.do("after rejected batches", listOffsets("produce", 0, -1))
	c.do("empty header name", produce("produce", 1, batch([]kmsg.Record{{Headers: []kmsg.Header{{}}}}, nil)))
}

func (c connection) idempotenceScript() {
	c.create("idempotent", 1)
	initialize := kmsg.NewPtrInitProducerIDRequest()
	until(c, initialize, func(r *kmsg.InitProducerIDResponse) bool { return r.ErrorCode == 0 })
	id := as[*kmsg.InitProducerIDResponse](c.t, c.do("new", initialize)).ProducerID
	send := func(step string, epoch int16, first int32, texts ...string) {
		c.do(step, produce("idempotent", 0, batch(values(texts...), func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = id, epoch, first })))
	}
	send("first batch", 0, 0, "a", "b")
	send("duplicate", 0, 0, "a", "b")
	send("duplicate with other values", 0, 0, "x", "y")
	send("sequence gap", 0, 3, "x")
	for i := range int32(5) {
		send(fmt.Sprint("sequence ", 2+i), 0, 2+i, "c")
	}
	send("duplicate of the fifth last batch", 0, 2, "c")
	send("duplicate of the sixth last batch", 0, 0, "a", "b")
	send("overlapping batch", 0, 6, "c", "x")
	send("new epoch after sequence 0", 1, 7, "x")
	send("new epoch", 1, 0, "d")
	send("old epoch", 0, 7, "x")
	initialize.ProducerID, initialize.ProducerEpoch = id, 1
	id = as[*kmsg.InitProducerIDResponse](c.t, c.do("existing producer", initialize)).ProducerID
	send("unknown producer", 0, math.MaxInt32-1, "e")
	send("sequence wraps", 0, math.MaxInt32, "f", "g")
	send("duplicate of the wrapped batch", 0, math.MaxInt32, "f", "g")
	send("after the wrap", 0, 1, "h")
	c.do("idempotent records", fetch("idempotent", 0, 0))
}

func fetch(topic string, partition int32, offset int64) *kmsg.FetchRequest {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

// fetchSessionScript uses one partition, because a session belongs to one broker.
func (c connection) fetchSessionScript() {
	c.create("session", 1)
	c.do("", produce("session", 0, batch(values("a"), nil)))
	consumer := c
	if c.cluster != nil {
		consumer = c.connectTo(c.leader("session", 0))
	}
	var id, epoch int32
	next := func(step string, change func(*kmsg.FetchRequest)) {
		req := fetch("session", 0, 0)
		req.SessionID, req.SessionEpoch = id, epoch
		change(req)
		if resp := as[*kmsg.FetchResponse](c.t, consumer.do("session: "+step, req)); resp.ErrorCode == 0 {
			id, epoch = resp.SessionID, epoch+1
		}
	}
	unchanged := func(r *kmsg.FetchRequest) { r.Topics = nil }
	seek := func(offset int64) func(*kmsg.FetchRequest) {
		return func(r *kmsg.FetchRequest) { r.Topics[0].Partitions[0].FetchOffset = offset }
	}
	next("create", seek(0))
	next("same offset", unchanged)
	next("at the end", seek(1))
	next("no news", unchanged)
	c.do("", produce("session", 0, batch(values("b"), nil)))
	next("new record", unchanged)
	next("after the end", seek(9))
	next("still after the end", unchanged)
	next("back at the end", seek(2))
	next("wrong epoch", func(r *kmsg.FetchRequest) { r.SessionEpoch++ })
	next("close", func(r *kmsg.FetchRequest) { r.SessionEpoch = -1 })
}

func (c connection) fetchScript() {
	c.create("fetch", 2)
	c.do("all fields", produce("fetch", 0, batch([]kmsg.Record{
		{Key: []byte("k"), Value: []byte("v"), Headers: []kmsg.Header{{Key: "h", Value: []byte{0xff}}, {Key: "h", Value: []byte{}}, {Key: "null"}}},
		{Key: []byte{}, Value: []byte{}},
		{},
	}, nil)))
	for v := int16(4); v <= c.versions[kmsg.Fetch.Int16()]; v++ {
		req := fetch("fetch", 0, 0)
		req.Version = v
		c.do(fmt.Sprint("version ", v), req)
	}
	c.do("inside a batch", fetch("fetch", 0, 1))
	c.do("at the end", fetch("fetch", 0, 3))
	c.do("after the end", fetch("fetch", 0, 4))
	c.do("negative offset", fetch("fetch", 0, -1))
	c.do("empty partition", fetch("fetch", 1, 0))
	c.do("unknown partition", fetch("fetch", 2, 0))
	c.do("unknown topic", fetch("missing", 0, 0))
	with := func(step string, partition int32, change func(*kmsg.FetchRequest)) {
		req := fetch("fetch", partition, 0)
		change(req)
		c.do(step, req)
	}
	with("read committed", 0, func(r *kmsg.FetchRequest) { r.IsolationLevel = 1 })
	with("too few bytes", 0, func(r *kmsg.FetchRequest) { r.MinBytes, r.MaxWaitMillis = 1<<20, 50 })
	with("unknown session", 0, func(r *kmsg.FetchRequest) { r.SessionID, r.SessionEpoch = 7, 1 })
	with("close an unknown session", 0, func(r *kmsg.FetchRequest) { r.SessionID, r.SessionEpoch = 7, -1 })
	with("no partitions", 0, func(r *kmsg.FetchRequest) { r.Topics = nil })

	c.connect().fetchSessionScript()

	poll, waiting := fetch("fetch", 1, 0), c.connect()
	poll.MinBytes, poll.MaxWaitMillis = 1, 60_000
	waiting.send(poll)
	large := batch(values(string(bytes.Repeat([]byte("x"), 300_000))), nil)
	c.do("large", produce("fetch", 1, large))
	waiting.receive("long poll", poll)
	c.do("second large", produce("fetch", 1, large))
	for _, limit := range []int32{0, 1, 400_000, 700_000} {
		with(fmt.Sprint("response limit ", limit), 1, func(r *kmsg.FetchRequest) { r.MaxBytes = limit })
		with(fmt.Sprint("partition limit ", limit), 1, func(r *kmsg.FetchRequest) { r.Topics[0].Partitions[0].PartitionMaxBytes = limit })
	}
}

func listOffsets(topic string, partition int32, timestamp int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, Timestamp: timestamp, CurrentLeaderEpoch: -1}},
	}}}
}

func (c connection) offsetScript() {
	c.create("offsets", 1)
	bounds := func(step string) {
		c.do("earliest "+step, listOffsets("offsets", 0, -2))
		c.do("latest "+step, listOffsets("offsets", 0, -1))
		c.do("future "+step, listOffsets("offsets", 0, math.MaxInt64))
	}
	bounds("when empty")
	c.do("three records", produce("offsets", 0, batch(values("a", "b", "c"), nil)))
	bounds("with records")
	c.do("highest timestamp", listOffsets("offsets", 0, -3))
	c.do("unknown partition", listOffsets("offsets", 1, -1))
	c.do("unknown topic", listOffsets("missing", 0, -1))
	for step, timestamp := range map[string]int64{"time 0": 0, "producer time": producerTime + 1} {
		found := as[*kmsg.ListOffsetsResponse](c.t, c.do("", listOffsets("offsets", 0, timestamp))).Topics[0].Partitions[0]
		c.fields["ListOffsets "+step] = fmt.Sprintf("offset %d (producer time: %t)", found.Offset, found.Timestamp == producerTime+found.Offset)
	}

	trim := func(step, topic string, offset int64) {
		c.do(step, &kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}},
		}}})
	}
	trim("after the end", "offsets", 4)
	trim("inside a batch", "offsets", 2)
	trim("below the start", "offsets", 1)
	trim("negative offset", "offsets", -2)
	trim("unknown topic", "missing", 0)
	bounds("after a trim")
	c.do("below the start", fetch("offsets", 0, 1))
	c.do("at the start", fetch("offsets", 0, 2))
	trim("all", "offsets", -1)
	bounds("after a full trim")
	c.do("after a full trim", fetch("offsets", 0, 3))
	c.do("after trims", produce("offsets", 0, batch(values("d"), nil)))
}

func commit(group, member string, generation int32, topic string, partition int32, text *string) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Group: group, MemberID: member, Generation: generation, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 42, LeaderEpoch: -1, Metadata: text}},
	}}}
}

func deleteOffset(group, topic string) *kmsg.OffsetDeleteRequest {
	return &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}}
}

func (c connection) describe(step, group string) {
	c.do(step, &kmsg.DescribeGroupsRequest{Groups: []string{group}})
}

func (c connection) commitScript() {
	find := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"simple"}}
	all := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "simple", MemberEpoch: -1}, {Group: "missing", MemberEpoch: -1}}}
	until(c, find, func(r *kmsg.FindCoordinatorResponse) bool { return r.Coordinators[0].ErrorCode == 0 })
	until(c, all, func(r *kmsg.OffsetFetchResponse) bool { return r.Groups[0].ErrorCode == 0 })
	c.do("group", find)
	c.do("version 3", &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "simple"})
	some := &kmsg.OffsetFetchRequest{Group: "simple", Topics: []kmsg.OffsetFetchRequestTopic{
		{Topic: "admin", Partitions: []int32{0, 1, 2, 9}}, {Topic: "missing", Partitions: []int32{0}},
	}}
	some.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "simple", MemberEpoch: -1}}
	for _, t := range some.Topics {
		some.Groups[0].Topics = append(some.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	c.do("unknown group", some)
	c.do("unknown group at version 5", &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"simple"}})
	c.do("all of an unknown group", all)
	c.describe("unknown group", "simple")
	c.do("unknown group", deleteOffset("simple", "admin"))
	c.do("member of an unknown group", commit("simple", "stranger", 1, "admin", 0, nil))
	c.do("without a member", commit("simple", "", -1, "admin", 0, new("note")))
	c.do("null metadata", commit("simple", "", -1, "admin", 1, nil))
	c.do("large metadata", commit("simple", "", -1, "admin", 2, new(string(make([]byte, 4097)))))
	c.do("unknown partition", commit("simple", "", -1, "admin", 9, nil))
	c.do("unknown topic", commit("simple", "", -1, "missing", 0, nil))
	c.do("member of an empty group", commit("simple", "stranger", 1, "admin", 0, nil))
	for v := int16(1); v <= c.versions[kmsg.OffsetFetch.Int16()]; v++ {
		some.Version = v
		c.do(fmt.Sprint("version ", v), some)
	}
	c.do("all", all)
	c.describe("only offsets", "simple")
	c.do("only offsets", new(kmsg.ListGroupsRequest))
	c.do("offset", deleteOffset("simple", "admin"))
	c.do("unknown topic", deleteOffset("simple", "missing"))
	c.do("after deleting an offset", all)
	c.do("only offsets", &kmsg.DeleteGroupsRequest{Groups: []string{"simple", "missing"}})
	c.do("after deleting the group", all)
	c.do("empty group name", &kmsg.OffsetFetchRequest{Version: 7, Topics: some.Topics[:1]})
}

func join(group, member string, instance *string) *kmsg.JoinGroupRequest {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"admin"}}
	return &kmsg.JoinGroupRequest{
		Group: group, MemberID: member, InstanceID: instance, SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
}

// syncGroup returns a request that gives each of the assigned members its index.
func syncGroup(group, member string, generation int32, assigned ...string) *kmsg.SyncGroupRequest {
	req := &kmsg.SyncGroupRequest{Group: group, MemberID: member, Generation: generation, ProtocolType: new("consumer"), Protocol: new("range")}
	for i, id := range assigned {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: fmt.Append(nil, i)})
	}
	return req
}

func heartbeat(group, member string, generation int32) *kmsg.HeartbeatRequest {
	return &kmsg.HeartbeatRequest{Group: group, MemberID: member, Generation: generation}
}

func leave(group, member string, instance *string) *kmsg.LeaveGroupRequest {
	return &kmsg.LeaveGroupRequest{Group: group, MemberID: member, Members: []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: instance}}}
}

func memberID(t *testing.T, resp kmsg.Response) string {
	t.Helper()
	return as[*kmsg.JoinGroupResponse](t, resp).MemberID
}

func (c connection) groupScript() {
	const g = "dynamic"
	joinWith := func(step string, change func(*kmsg.JoinGroupRequest)) {
		req := join(g, "", nil)
		change(req)
		c.do(step, req)
	}
	c.do("unknown group", heartbeat(g, "stranger", 1))
	c.do("unknown group", syncGroup(g, "stranger", 1))
	c.do("unknown group", leave(g, "stranger", nil))
	c.do("unknown group", join(g, "stranger", nil))
	c.do("empty group name", join("", "", nil))
	joinWith("short session", func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 10 })
	joinWith("long session", func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 3_600_000 })
	joinWith("no protocols", func(r *kmsg.JoinGroupRequest) { r.Protocols = nil })

	a := memberID(c.t, c.do("without an ID", join(g, "", nil)))
	c.do("first member", join(g, a, nil))
	// Apache Kafka describes a group only after it has replicated the group's first record.
	until(c, &kmsg.DescribeGroupsRequest{Groups: []string{g}}, func(r *kmsg.DescribeGroupsResponse) bool { return r.Groups[0].ErrorCode == 0 })
	c.describe("before the assignment", g)
	c.do("before the assignment", heartbeat(g, a, 1))
	c.do("before the assignment", commit(g, a, 1, "admin", 0, nil))
	c.do("wrong generation", syncGroup(g, a, 2, a))
	c.do("unknown member", syncGroup(g, "stranger", 1))
	other := syncGroup(g, a, 1, a)
	other.Protocol = new("other")
	c.do("wrong protocol", other)
	c.do("leader", syncGroup(g, a, 1, a))
	c.do("repeated", syncGroup(g, a, 1))
	c.describe("stable", g)
	c.do("stable", heartbeat(g, a, 1))
	c.do("wrong generation", heartbeat(g, a, 2))
	c.do("unknown member", heartbeat(g, "stranger", 1))
	c.do("member", commit(g, a, 1, "admin", 0, nil))
	c.do("old generation", commit(g, a, 0, "admin", 0, nil))
	c.do("future generation", commit(g, a, 2, "admin", 0, nil))
	c.do("unknown member", commit(g, "stranger", 1, "admin", 0, nil))
	c.do("without a member in a stable group", commit(g, "", -1, "admin", 0, nil))
	c.do("subscribed topic", deleteOffset(g, "admin"))
	c.do("other topic", deleteOffset(g, "fetch"))
	c.do("with members", &kmsg.DeleteGroupsRequest{Groups: []string{g}})
	c.do("stable", &kmsg.ListGroupsRequest{StatesFilter: []string{"Stable"}})
	c.do("classic", &kmsg.ListGroupsRequest{TypesFilter: []string{"Classic"}})
	c.do("other type", &kmsg.ListGroupsRequest{TypesFilter: []string{"consumer"}})
	c.do("no match", &kmsg.ListGroupsRequest{StatesFilter: []string{"Empty"}})
	joinWith("other protocol type", func(r *kmsg.JoinGroupRequest) { r.ProtocolType = "connect" })
	joinWith("other protocol", func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Name = "other" })
	c.do("unknown member", join(g, "stranger", nil))

	second := c.connect()
	b := memberID(c.t, second.do("second member without an ID", join(g, "", nil)))
	joining := join(g, b, nil)
	second.send(joining)
	until(c, heartbeat(g, a, 1), func(r *kmsg.HeartbeatResponse) bool { return r.ErrorCode == kerr.RebalanceInProgress.Code })
	c.describe("rebalancing", g)
	c.do("rebalancing", commit(g, a, 1, "admin", 0, nil))
	c.do("rebalancing", syncGroup(g, a, 1))
	c.do("leader of two", join(g, a, nil))
	second.receive("follower", joining)
	syncing := syncGroup(g, b, 2)
	second.send(syncing)
	c.do("leader without an assignment", syncGroup(g, a, 2, b))
	second.receive("follower", syncing)
	second.do("unchanged follower", join(g, b, nil))
	c.do("after an unchanged join", heartbeat(g, a, 2))

	c.do("unknown member", leave(g, "stranger", nil))
	c.do("leader", leave(g, a, nil))
	c.do("after the leader left", heartbeat(g, b, 2))
	c.do("new leader", join(g, b, nil))
	last := leave(g, b, nil)
	last.Version = 2
	c.do("version 2", last)
	c.do("version 2 repeated", last)
	c.describe("empty", g)
	c.do("empty", new(kmsg.ListGroupsRequest))
	c.do("empty", &kmsg.DeleteGroupsRequest{Groups: []string{g}})
	c.describe("deleted", g)
	joinWith("version 3", func(r *kmsg.JoinGroupRequest) { r.Version = 3 })
}

func (c connection) staticMemberScript() {
	const g = "static"
	instance := new("pod-0")
	old := memberID(c.t, c.do("static member", join(g, "", instance)))
	c.do("static member", syncGroup(g, old, 1, old))
	current := memberID(c.t, c.do("restarted static member", join(g, "", instance)))
	c.do("restarted static member", syncGroup(g, current, 1))
	c.describe("static member", g)
	for step, id := range map[string]string{"replaced static member": old, "current static member": current} {
		beat, sync, offsets := heartbeat(g, id, 1), syncGroup(g, id, 1), commit(g, id, 1, "admin", 0, nil)
		beat.InstanceID, sync.InstanceID, offsets.InstanceID = instance, instance, instance
		c.do(step, beat)
		c.do(step, sync)
		c.do(step, offsets)
	}
	c.do("replaced static member", join(g, old, instance))
	c.do("replaced static member", leave(g, old, instance))
	c.do("unknown instance", leave(g, "", new("pod-1")))
	c.do("by instance", leave(g, "", instance))
	c.do("removed static member", heartbeat(g, current, 1))
}

func (c connection) transactionScript() {
	find := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "tx", CoordinatorType: 1}
	until(c, find, func(r *kmsg.FindCoordinatorResponse) bool { return !kerr.IsRetriable(kerr.ErrorForCode(r.ErrorCode)) })
	c.do("transaction", find)
	initialize := kmsg.NewPtrInitProducerIDRequest()
	initialize.TransactionalID, initialize.TransactionTimeoutMillis = new("tx"), 60_000
	until(c, initialize, func(r *kmsg.InitProducerIDResponse) bool { return !kerr.IsRetriable(kerr.ErrorForCode(r.ErrorCode)) })
	c.do("transaction", initialize)
	c.do("transactional batch", produce("produce", 0, batch(values("a"), func(b *kmsg.RecordBatch) {
		b.Attributes, b.ProducerID, b.ProducerEpoch, b.FirstSequence = 0x10, 1, 0, 0
	})))
}
