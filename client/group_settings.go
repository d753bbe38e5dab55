package client

import (
	"context"
	"errors"
	"time"

	"felix.dev/felix/broker/wire"
)

// GroupPolicy is a consumer group's retry policy. A zero field is unset. Durations can be up to 12h.
type GroupPolicy struct {
	// MaxAttempts is the number of failed attempts after which a record becomes a dead letter. Defaults to 15.
	MaxAttempts uint32
	// Backoff is the delay after a record's first failure. It doubles with each further failure, and jitter shortens it
	// by up to 20%. Defaults to 1s.
	Backoff time.Duration
	// MaxBackoff limits the delay. Defaults to 1m.
	MaxBackoff time.Duration
	// Visibility is the length of a claim, at least 100ms. The records of a crashed consumer are redelivered after this
	// delay. Defaults to 30s.
	Visibility time.Duration
}

// GroupSettings contains a group's settings, with defaults applied.
type GroupSettings struct {
	Policy  GroupPolicy
	Ordered bool
}

// GroupConfig configures Group.CreateWith and Group.Configure.
type GroupConfig struct {
	Policy GroupPolicy
	// Ordered delivers the records of each key one at a time, in the order of their offsets. Different keys, and records
	// without a key, are processed in parallel.
	Ordered bool
	// Start is the position of a new group. Defaults to the oldest record. An offset requires a stream with one shard.
	Start *Start
}

// GroupUpdate specifies the settings that Group.Update changes. Unset fields keep their values.
type GroupUpdate struct {
	Policy  GroupPolicy
	Ordered *bool
}

// CreateWith creates the group on all shards, including those added later, and reports whether it did so. An existing
// group is left unchanged, so the returned settings may differ from cfg.
//
// CreateWith, Configure and Update require the permission group.manage. They fail with an UnsupportedError or with code
// feature_not_enabled if the broker does not apply group policies.
func (g *Group) CreateWith(ctx context.Context, cfg GroupConfig) (settings GroupSettings, created bool, err error) {
	return g.configure(ctx, wire.GroupCreate, GroupUpdate{cfg.Policy, &cfg.Ordered}, cfg.Start)
}

// Configure creates the group, or replaces all settings of an existing group and keeps its position.
func (g *Group) Configure(ctx context.Context, cfg GroupConfig) (GroupSettings, error) {
	settings, _, err := g.configure(ctx, wire.GroupApply, GroupUpdate{cfg.Policy, &cfg.Ordered}, cfg.Start)
	return settings, err
}

// Update changes some of the group's settings. It fails with code not_found if the group does not exist. Running
// consumers use the new settings from their next poll.
func (g *Group) Update(ctx context.Context, update GroupUpdate) (GroupSettings, error) {
	settings, _, err := g.configure(ctx, wire.GroupUpdate, update, nil)
	return settings, err
}

func (g *Group) configure(ctx context.Context, mode wire.GroupMode, u GroupUpdate, start *Start) (GroupSettings, bool, error) {
	p := u.Policy
	if min(p.Backoff, p.MaxBackoff, p.Visibility) < 0 {
		return GroupSettings{}, false, errors.New("felix: GroupPolicy.Backoff, MaxBackoff and Visibility cannot be negative")
	}
	request := &wire.GroupConfigure{GroupRef: g.ref(0), Mode: mode, Ordered: u.Ordered, Policy: wire.GroupPolicy{
		MaxAttempts: p.MaxAttempts, BackoffMS: ceilMillis(p.Backoff), MaxBackoffMS: ceilMillis(p.MaxBackoff), VisibilityMS: ceilMillis(p.Visibility),
	}}
	if start != nil {
		request.Start = new(start.wire())
	}
	response, err := call[*wire.GroupConfigured](ctx, g.client, request)
	if isA[*UnsupportedError](err) {
		err = &UnsupportedError{What: "retry policies and ordered groups"}
	}
	if err != nil {
		return GroupSettings{}, false, err
	}
	return GroupSettings{Policy: groupPolicyOf(&response.Policy), Ordered: response.Ordered}, response.Created, nil
}

func groupPolicyOf(p *wire.GroupPolicy) GroupPolicy {
	duration := func(ms uint64) time.Duration { return time.Duration(min(ms, 1<<40)) * time.Millisecond }
	return GroupPolicy{
		MaxAttempts: p.MaxAttempts, Backoff: duration(p.BackoffMS), MaxBackoff: duration(p.MaxBackoffMS), Visibility: duration(p.VisibilityMS),
	}
}

// lacksPolicies reports whether a request failed because the broker is too old for group policies, or is not finalized.
func lacksPolicies(err error) bool {
	return isA[*UnsupportedError](err) || codeOf(err) == wire.CodeFeatureNotEnabled
}
