package service

import (
	"context"
	"errors"
	"fmt"
	"math"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

var (
	_ = handle(TypedHandler[*wire.Commit]{
		Features: wire.FeatureAtomicCommit, Action: auth.StreamPublish, needsLog: true, validate: validateCommit, Serve: serveCommit,
	})
	_ = handle(TypedHandler[*wire.CommitIf]{
		FeaturesHi: wire.FeatureHiCommitIf, Action: auth.StreamPublish, needsLog: true, validate: validateCommitIf, Serve: serveCommitIf,
	})
	_ = handle(TypedHandler[*wire.StateGet]{Action: auth.StreamRead, needsLog: true, Serve: serveStateGet})
	_ = handle(TypedHandler[*wire.PublishIf]{
		Features: wire.FeaturePublishConditional, Action: auth.StreamPublish, needsLog: true, validate: validatePublishIf, Serve: servePublishIf,
	})
	_ = handle(TypedHandler[*wire.TrimBefore]{FeaturesHi: wire.FeatureHiHeadTrim, Action: auth.StreamTrim, needsLog: true, Serve: serveTrim})
)

func validateRoutingKey(key []byte) error {
	if len(key) > math.MaxUint16 {
		return Errorf(wire.CodeLimitExceeded, "a routing key is limited to %d bytes, got %d", math.MaxUint16, len(key))
	}
	return nil
}

func validateCommit(m *wire.Commit) error {
	if len(m.Changes) > stream.MaxCommitChanges {
		return Errorf(wire.CodeLimitExceeded, "a commit is limited to %d changes, got %d", stream.MaxCommitChanges, len(m.Changes))
	}
	for i, c := range m.Changes {
		if c.Op != wire.StateDelete && (c.Op != wire.StatePut || c.Value == nil) {
			return Errorf(wire.CodeInvalidRequest, "change %d must be a delete, or a put with a value", i)
		}
	}
	return validateRoutingKey(m.EntityKey)
}

func validateCommitIf(m *wire.CommitIf) error {
	for i, c := range m.Conditions {
		if c.Absent == (c.Version != nil) {
			return Errorf(wire.CodeInvalidRequest, "condition %d must require either a version or that the key is absent", i)
		}
	}
	if err := validateCommit(&m.Commit); err != nil {
		return err
	}
	meta := wire.Metadata(nil).Append(1, wire.Attributes{Keyed: true, Key: m.Key, Headers: m.Headers})
	return validateMetadata(wire.Records{Count: 1, Meta: meta})
}

// validateMetadata checks the keys and headers of a conditional write.
func validateMetadata(r wire.Records) error {
	switch err := r.CheckMetadata(); {
	case err == nil:
		return nil
	case errors.Is(err, wire.ErrMetadataLimit):
		return stream.MetadataError(wire.CodeLimitExceeded, err.Error())
	default:
		return stream.MetadataError(wire.CodeInvalidRequest, err.Error())
	}
}

// requireFinalized returns a feature_not_enabled error unless the deployment may write the feature's format.
func (c *Call) requireFinalized(feature capability.Capability) error {
	if err := c.svc.Capabilities.Require(feature); err != nil {
		return &stream.Error{Code: wire.CodeFeatureNotEnabled, Retry: wire.RetryFatal, Reason: capability.Reason, Message: err.Error()}
	}
	return nil
}

func serveCommit(ctx context.Context, c *Call, m *wire.Commit) (wire.Message, error) {
	return serveCommitIf(ctx, c, &wire.CommitIf{Commit: *m})
}

func serveCommitIf(ctx context.Context, c *Call, m *wire.CommitIf) (wire.Message, error) {
	if len(m.Conditions) > 0 {
		if err := c.requireFinalized(capability.CommitConditions); err != nil {
			return nil, err
		}
	}
	records := wire.RecordsOf(m.Event)
	if e := c.svc.CheckRecords(records); e != nil {
		return nil, e
	}
	commit := stream.Commit{
		Event: m.Event, Expected: m.ExpectedOffset, Key: m.EntityKey, Headers: m.Headers, Publisher: c.publisher(), Shards: uint32(len(c.Stream.Places())),
	}
	if m.Key != nil {
		commit.Key = m.Key
	}
	for _, condition := range m.Conditions {
		required := stream.StateCondition{Key: condition.Key, Absent: condition.Absent}
		if condition.Version != nil {
			required.Version = *condition.Version
		}
		commit.Conditions = append(commit.Conditions, required)
	}
	for _, change := range m.Changes {
		commit.Changes = append(commit.Changes, stream.StateChange{Key: change.Key, Value: change.Value, Delete: change.Op == wire.StateDelete})
	}
	if e := c.admitKeys(ctx, commit.Key, nil); e != nil {
		return nil, e
	}
	commit.Epoch = c.svc.epochOf(c.Stream)
	offset, err := c.Shard.Commit(ctx, commit)
	if err != nil {
		return conditionalFailure(m.RequestID, err)
	}
	return &wire.CommitOK{RequestID: m.RequestID, Offset: offset}, nil
}

func serveStateGet(ctx context.Context, c *Call, m *wire.StateGet) (wire.Message, error) {
	v, err := c.Shard.StateGet(ctx, m.Key)
	if err != nil {
		return nil, err
	}
	return &wire.StateValue{RequestID: m.RequestID, Value: v.Value, Version: v.Version, AsOf: v.AsOf}, nil
}

// validatePublishIf checks the encoding of the records, because a multiplexed request carries them unparsed.
func validatePublishIf(m *wire.PublishIf) error {
	if _, err := wire.ParseRecords(m.Records.Count, m.Records.Bytes); err != nil {
		return Errorf(wire.CodeInvalidRequest, "%v", err)
	}
	if len(m.Records.Meta) > 0 {
		if err := validateMetadata(m.Records); err != nil {
			return err
		}
		if _, err := wire.ParseRegion(m.Records.Count, m.Records.AppendRegion(nil), true); err != nil {
			return stream.MetadataError(wire.CodeInvalidRequest, err.Error())
		}
	}
	return validateRoutingKey(m.Key)
}

func servePublishIf(ctx context.Context, c *Call, m *wire.PublishIf) (wire.Message, error) {
	if e := c.svc.CheckRecords(m.Records); e != nil {
		return nil, e
	}
	if e := c.admitKeys(ctx, m.Key, m.Records.Meta); e != nil {
		return nil, e
	}
	offset, err := c.Shard.PublishIf(ctx, stream.ConditionalPublish{
		Records: m.Records, Expected: m.ExpectedOffset, Key: m.Key, Publisher: c.publisher(), Epoch: c.svc.epochOf(c.Stream),
	})
	if err != nil {
		return conditionalFailure(m.RequestID, err)
	}
	return &wire.PublishOK{RequestID: m.RequestID, Offset: &offset}, nil
}

// ReasonCompactPolicy is the Reason of a trim that wire.TrimBefore.ObeyPolicy has rejected.
const ReasonCompactPolicy = "compact_policy"

func serveTrim(ctx context.Context, c *Call, m *wire.TrimBefore) (wire.Message, error) {
	if m.ObeyPolicy && c.Stream.KeepsEveryKey {
		e := Errorf(wire.CodeInvalidRequest, "the cleanup policy of stream %s does not permit deleting records", c.Stream.Name)
		e.Reason = ReasonCompactPolicy
		return nil, e
	}
	c.svc.groups.PrepareTrim(ctx, c.svc.groupSite(c.Location), m.Before)
	trimmed, err := c.Shard.Trim(ctx, stream.Trim{Before: m.Before, Expected: m.ExpectedOffset, Unconditional: m.Unconditional, Headers: m.Headers})
	if err != nil {
		return conditionalFailure(m.RequestID, err)
	}
	return &wire.TrimOK{RequestID: m.RequestID, Offset: trimmed.Offset, Oldest: trimmed.Oldest}, nil
}

// publisher returns the subject to store with the call's records, or "" if none is stored.
func (c *Call) publisher() string {
	if c.svc.recordsPublisher(c.subject) {
		return c.subject
	}
	return ""
}

// conditionalFailure turns a failed condition into its response, and returns any other error unchanged.
func conditionalFailure(id uint64, err error) (wire.Message, error) {
	if stream.IsEpochSealed(err) { // the call is routed again
		return nil, addingShardsError()
	}
	if conflict, ok := errors.AsType[*stream.StateConflictError](err); ok {
		return &wire.CommitConflict{RequestID: id, Key: conflict.Key, Version: conflict.Version}, nil
	}
	mismatch, ok := errors.AsType[*stream.OffsetMismatchError](err)
	if !ok {
		return nil, err
	}
	return &wire.PublishRefused{
		RequestID: id, Reason: wire.RefusedReason{Kind: wire.RefusedOffsetMismatch, Expected: mismatch.Tail},
		Message: fmt.Sprintf("the shard's next offset is %d; nothing was written", mismatch.Tail),
	}, nil
}
