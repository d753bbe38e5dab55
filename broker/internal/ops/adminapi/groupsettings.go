package adminapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/grouppolicy"
)

// Groups implements admin.GroupManager.
type Groups struct {
	Streams
	// Send sends a consumer group request to the leader of its shard.
	Send func(context.Context, wire.ShardRequest) (wire.Message, error)
}

func groupRef(name admin.Name, group string, shard uint32) wire.GroupRef {
	return wire.GroupRef{StreamRef: wire.StreamRef{TenantID: name.Tenant, Namespace: name.Namespace, Stream: name.Stream}, Group: group, Shard: shard}
}

func sendGroupRequest[M wire.Message](ctx context.Context, a Groups, m wire.ShardRequest) (typed M, err error) {
	if err := a.requireCatalog(); err != nil {
		return typed, err
	}
	if err := a.Capabilities.Require(capability.GroupPolicies); err != nil {
		return typed, adminError(err)
	}
	response, err := a.Send(ctx, m)
	if e, ok := errors.AsType[*stream.Error](err); ok && e.Retry != wire.RetryFatal && e.Code != wire.CodeNotFound {
		return typed, unavailableError("%s", e.Message) // every request is safe to repeat
	}
	if err != nil {
		return typed, adminError(err)
	}
	typed, ok := response.(M)
	if !ok {
		return typed, fmt.Errorf("broker: unexpected response %T to %s", response, m.MessageType())
	}
	return typed, nil
}

func groupSettings(p wire.GroupPolicy, ordered, created bool) admin.GroupSettings {
	backoff, maxBackoff, visibility := grouppolicy.Durations[admin.Duration](grouppolicy.Policy(p))
	return admin.GroupSettings{Ordered: ordered, Created: created, GroupPolicy: admin.GroupPolicy{
		MaxAttempts: p.MaxAttempts, Backoff: backoff, MaxBackoff: maxBackoff, Visibility: visibility,
	}}
}

// GroupSettings implements admin.GroupManager.
func (a Groups) GroupSettings(ctx context.Context, name admin.Name, group string) (admin.GroupSettings, error) {
	info, err := sendGroupRequest[*wire.GroupInfo](ctx, a, &wire.GroupDescribe{GroupRef: groupRef(name, group, 0)})
	switch {
	case err != nil:
		return admin.GroupSettings{}, err
	case info.Committed == nil:
		return admin.GroupSettings{}, fatalError(admin.CodeNotFound, "consumer group %q not found", group)
	case info.Policy == nil:
		return admin.GroupSettings{}, unavailableError("the leader of shard 0 has not enabled group policies yet")
	}
	return groupSettings(*info.Policy, info.Ordered, false), nil
}

// ApplyGroup implements admin.GroupManager.
func (a Groups) ApplyGroup(ctx context.Context, name admin.Name, group string, cfg admin.GroupConfig) (admin.GroupSettings, error) {
	return a.configure(ctx, &wire.GroupConfigure{GroupRef: groupRef(name, group, 0), Mode: wire.GroupApply}, cfg)
}

// UpdateGroup implements admin.GroupManager.
func (a Groups) UpdateGroup(ctx context.Context, name admin.Name, group string, cfg admin.GroupConfig) (admin.GroupSettings, error) {
	return a.configure(ctx, &wire.GroupConfigure{GroupRef: groupRef(name, group, 0), Mode: wire.GroupUpdate}, cfg)
}

func (a Groups) configure(ctx context.Context, m *wire.GroupConfigure, cfg admin.GroupConfig) (admin.GroupSettings, error) {
	if min(cfg.Backoff, cfg.MaxBackoff, cfg.Visibility) < 0 {
		return admin.GroupSettings{}, fatalError(admin.CodeInvalidRequest, "backoff, max_backoff and visibility must not be negative")
	}
	switch cfg.Start {
	case "", "earliest":
	case "latest":
		m.Start = &wire.Start{Kind: wire.StartLatest}
	default:
		return admin.GroupSettings{}, fatalError(admin.CodeInvalidRequest, "start must be earliest or latest, got %.32q", cfg.Start)
	}
	m.Ordered = cfg.Ordered
	m.Policy = wire.GroupPolicy(grouppolicy.New(cfg.MaxAttempts, cfg.Backoff, cfg.MaxBackoff, cfg.Visibility))
	response, err := sendGroupRequest[*wire.GroupConfigured](ctx, a, m)
	if err != nil {
		return admin.GroupSettings{}, err
	}
	return groupSettings(response.Policy, response.Ordered, response.Created), nil
}

// DeadLetters implements admin.GroupManager.
func (a Groups) DeadLetters(ctx context.Context, name admin.Name, group string, q admin.DeadLetterQuery) (admin.DeadLetterList, error) {
	page, err := sendGroupRequest[*wire.GroupDeadLetterPage](ctx, a, &wire.GroupDeadLetterRead{
		GroupRef: groupRef(name, group, q.Shard), From: q.From, MaxRecords: q.Limit, OmitRecords: !q.Records,
	})
	if err != nil {
		return admin.DeadLetterList{}, err
	}
	list := admin.DeadLetterList{DeadLetters: make([]admin.DeadLetter, len(page.DeadLetters)), Next: page.Next}
	for i, l := range page.DeadLetters {
		list.DeadLetters[i] = admin.DeadLetter{Offset: l.Offset, Reason: l.Reason, Attempts: l.Attempts, Time: timeOfMicros(l.TimeMicros), Stored: l.Stored}
		if l.Record != nil {
			list.DeadLetters[i].Record = deadLetterRecord(l.Record)
		}
	}
	return list, nil
}

func deadLetterRecord(r *wire.GroupRecord) *admin.DeadLetterRecord {
	out := &admin.DeadLetterRecord{Time: timeOfMicros(r.TimestampMicros), Payload: r.Payload, Null: r.Null, ProducerTime: r.ProducerTime}
	if r.Keyed {
		out.Key = append([]byte{}, r.Key...) // an empty key is not nil
	}
	for name, value := range service.ListedHeaders(r.Headers, r.NullHeaders) {
		out.Headers = append(out.Headers, admin.RecordHeader{Name: string(name), Value: value, Null: value == nil})
	}
	return out
}

// timeOfMicros converts a Unix time in which 0 means unknown.
func timeOfMicros(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}
