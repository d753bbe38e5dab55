package kafka

import (
	"context"
	"errors"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// maxGrantRounds limits how often a request is repeated because the group's streams have changed.
	maxGrantRounds = 8
)

// groupRequest returns a request to the coordinator for a group of the connection's namespace.
func (c *conn) groupRequest(op wire.KafkaOp, group string) *wire.KafkaGroup {
	return &wire.KafkaGroup{TenantID: c.session.Principal().Tenant, Namespace: c.namespace, Group: group, Op: op}
}

// memberRequest is like groupRequest for a request that names a member.
func (c *conn) memberRequest(op wire.KafkaOp, group, member string, instance *string, generation int32) *wire.KafkaGroup {
	m := c.groupRequest(op, group)
	m.Member, m.Generation = wire.KafkaMember{ID: member, Instance: orEmpty(instance)}, generation
	return m
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func orNull(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// memberStreams is the subscription that the coordinator last reported for a member of the connection. Naming it in the
// member's requests saves a round trip for each heartbeat and commit.
type memberStreams struct {
	member     string
	generation int32
	streams    []string
}

// coordinate sends a request to the coordinator and waits for its final result. The result's code reports any failure.
func (c *conn) coordinate(m *wire.KafkaGroup) *wire.KafkaGroupResult {
	if code := kafkagroups.Validate(m); code != 0 {
		c.logCoordinatorCode(m.Group, code)
		return &wire.KafkaGroupResult{Code: code}
	}
	known, renews := &c.memberStreams, kafkagroups.RenewsSession(m)
	if renews && known.member == m.Member.ID && known.generation == m.Generation {
		m.Granted = known.streams
	}
	for rounds := 0; rounds < maxGrantRounds && c.ctx.Err() == nil; {
		var r *wire.KafkaGroupResult
		call, err := c.admit(c.newCall(m))
		if err == nil {
			r, err = runCall[*wire.KafkaGroupResult](c.ctx, call)
		}
		switch {
		case err != nil:
			return &wire.KafkaGroupResult{Code: c.groupErrorCode(m.Group, err, kerr.CoordinatorNotAvailable)}
		case r.Pending:
			m.Member.ID = r.MemberID
		case r.Need != nil:
			if m.Granted = r.Need; renews {
				*known = memberStreams{m.Member.ID, m.Generation, r.Need}
			}
			rounds++
		default:
			c.logCoordinatorCode(m.Group, r.Code)
			return r
		}
	}
	return &wire.KafkaGroupResult{Code: kerr.CoordinatorNotAvailable.Code}
}

// newCall returns the call for a request whose own memory the connection has already charged.
func (c *conn) newCall(m wire.ShardRequest) *service.Call {
	return c.session.NewCall(service.Handlers[m.MessageType()], m, 0)
}

// admit authorizes and admits a call that has no immediate response, and returns the call.
func (c *conn) admit(call *service.Call) (*service.Call, error) {
	c.session.Wait.Reset()
	_, err := call.Admit(nil)
	return call, err
}

// runCall runs an admitted call. It may be called from any goroutine.
func runCall[R wire.Message](ctx context.Context, call *service.Call) (response R, _ error) {
	m, err := call.Run(ctx)
	if err != nil {
		return response, call.Classify(err)
	}
	response, ok := m.(R)
	if !ok {
		return response, errors.New("unexpected response " + m.MessageType())
	}
	return response, nil
}

// logCoordinatorCode logs the cause of a coordinator's error code, unless the code is a normal part of the protocol.
func (c *conn) logCoordinatorCode(group string, code int16) {
	if cause := kafkagroups.Explain(code); cause != "" && c.ctx.Err() == nil {
		c.logRejection(kmsg.Key(c.header.key), &codedError{code: kerr.TypedErrorForCode(code), message: cause}, slog.String("group", group))
	}
}

// groupErrorCode returns the Kafka code for the error of a group request, which is retry for a transient error. These
// responses cannot carry a message, so it logs the errors whose code does not explain them.
func (c *conn) groupErrorCode(group string, err error, retry *kerr.Error) int16 {
	coded := *topicError(err, retry)
	switch e := service.AsError(err); {
	case isDenied(e):
		coded.code = kerr.GroupAuthorizationFailed
	case e.Reason == wire.ReasonKafkaFenced:
		return kerr.IllegalGeneration.Code
	case e.Reason == wire.ReasonNotDurable:
		coded.code = kerr.PolicyViolation
	}
	if !coded.code.Retriable {
		c.logRejection(kmsg.Key(c.header.key), &coded, slog.String("group", group))
	}
	return coded.code.Code
}

// offsetCalls runs the shard requests for the offsets of a group.
type offsetCalls struct {
	*shardCalls

	group   string
	started []*offsetCall
}

type offsetCall struct {
	topicPartition

	err error
}

func (c *conn) newOffsetCalls(group string) *offsetCalls {
	return &offsetCalls{shardCalls: c.newShardCalls(), group: group}
}

// start sends the request that build returns for a partition. The done callback receives the group's offset, if the
// response has one, and a Kafka error code. It may run on another goroutine.
func (o *offsetCalls) start(topic string, partition int32, build func(wire.GroupRef) wire.ShardRequest, done func([]wire.KafkaOffset, int16)) {
	c := o.c
	name, err := c.streamName(topic)
	if err != nil || partition < 0 {
		done(nil, kerr.UnknownTopicOrPartition.Code)
		return
	}
	request := build(wire.GroupRef{StreamRef: name.Ref(), Shard: uint32(partition), Group: o.group})
	fail := func(err error) { done(nil, o.errorCode(topic, request, err)) }
	if o.ctx.Err() != nil { // a probe finds out whether the partition is available, so that the retry does not wait again
		c.outages.add(topicPartition{topic, partition})
		fail(errOutage)
		return
	}
	if err := c.checkOutage(name, partition, asReader); err != nil {
		fail(err)
		return
	}
	call, err := c.admit(c.newCall(request))
	if err != nil {
		fail(err)
		return
	}
	result := &offsetCall{topicPartition: topicPartition{topic, partition}}
	o.started = append(o.started, result)
	o.spawn(func() {
		if r, err := runCall[*wire.KafkaOffsets](o.ctx, call); err != nil {
			result.err = err
			fail(err)
		} else {
			done(r.Offsets, 0)
		}
	})
}

// errorCode returns the code for a failed shard request. A commit that a broker lacks the memory or disk space for gets
// the retriable code that Kafka uses when it cannot write its offsets topic. No code names that cause, so it is logged.
func (o *offsetCalls) errorCode(topic string, request wire.ShardRequest, err error) int16 {
	retry := kerr.CoordinatorLoadInProgress // clients retry this code without looking for another coordinator
	if _, commit := request.(*wire.KafkaOffsetCommit); commit {
		if e := service.AsError(err); e.Reason == stream.ReasonMemoryFull || e.Reason == stream.ReasonStateNotLoaded || e.Reason == "storage" {
			retry = kerr.CoordinatorNotAvailable
			o.c.logRejection(kmsg.OffsetCommit, errorf(retry, "%s", e.Message), slog.String("group", o.group), slog.String("topic", topic))
		}
	}
	return o.c.groupErrorCode(o.group, err, retry)
}

// wait returns when every done callback has returned.
func (o *offsetCalls) wait() {
	o.finish()
	for _, call := range o.started {
		if isOutage(call.err) {
			o.c.outages.add(call.topicPartition)
		}
	}
}
