package groups

import (
	"context"
	"errors"
	"slices"

	"felix.dev/felix/broker/wire"
)

// request is one group request in progress.
type request struct {
	*queue
	*Client
	site   *Site
	ref    wire.GroupRef
	parent *wire.GroupSettings // see fetchParent; nil until an operation returns errNeedParent
}

// newRequest returns a request whose queue the caller must release.
func (c *Coordinator) newRequest(site *Site, ref wire.GroupRef, from *Client) *request {
	return &request{queue: c.acquireQueue(site.Shard, ref.Group), Client: from, site: site, ref: ref}
}

// run commits an operation, and repeats it for as long as it asks for that.
func (r *request) run(ctx context.Context, kind operationKind, apply func(*group) error) error {
	for {
		err := r.submit(ctx, r.site, kind, apply)
		switch {
		case errors.Is(err, errNeedParent):
			if r.parent, err = r.fetchParent(ctx); err != nil {
				return err
			}
		case !errors.Is(err, errCommitFull):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		}
	}
}

// Serve responds to any group request except a poll.
func (c *Coordinator) Serve(ctx context.Context, site *Site, m wire.ShardRequest, from *Client) (wire.Message, error) {
	t := m.Target()
	if err := validateName(t.Group); err != nil {
		return nil, err
	}
	if needsPolicies(m) {
		if err := site.requirePolicies(); err != nil {
			return nil, err
		}
	}
	r := c.newRequest(site, wire.GroupRef{StreamRef: wire.StreamRef{TenantID: t.Tenant, Namespace: t.Namespace, Stream: t.Name}, Group: t.Group}, from)
	defer c.releaseQueue(r.queue)
	kind := writeOperation
	switch m := m.(type) {
	case *wire.GroupConfigure:
		return r.configure(ctx, m)
	case *wire.GroupSettle:
		return r.settle(ctx, m)
	case *wire.GroupDescribe:
		return r.describe(ctx, m)
	case *wire.GroupDeadLetters, *wire.GroupDeadLetterRead, *wire.GroupRetryRead:
		kind = readOperation
	}
	var response wire.Message
	err := r.run(ctx, kind, func(g *group) (err error) {
		response, err = r.apply(g, m)
		return err
	})
	if err != nil {
		return nil, err
	}
	return response, nil
}

func needsPolicies(m wire.Message) bool {
	switch m := m.(type) {
	case *wire.GroupConfigure, *wire.GroupResolve, *wire.GroupDeadLetterRead, *wire.GroupRetryRead:
		return true
	case *wire.GroupDeadLetter:
		return m.Reason != ""
	case *wire.GroupSync:
		return m.Pull
	}
	return false
}

// settle applies a batch. Many or large dead letters take several commits.
func (r *request) settle(ctx context.Context, m *wire.GroupSettle) (*wire.GroupSettled, error) {
	needsPolicies, err := validateRanges(m.Ranges)
	if needsPolicies {
		err = r.site.requirePolicies()
	}
	done := wire.GroupSettled{RequestID: m.RequestID}
	for ranges := m.Ranges; err == nil; {
		var out wire.GroupSettled
		var rest []wire.GroupRange
		err = r.run(ctx, writeOperation, func(g *group) error {
			if needsPolicies && g.exists && g.legacy {
				return sharedFormatError()
			}
			out = done
			out.Stale, out.Deferred = slices.Clip(out.Stale), slices.Clip(out.Deferred)
			rest = g.settle(ranges, &out)
			return nil
		})
		if done, ranges = out, rest; err == nil && len(rest) == 0 {
			return &done, nil
		}
		if err == nil {
			err = ctx.Err()
		}
	}
	return nil, err
}

func (r *request) describe(ctx context.Context, m *wire.GroupDescribe) (info *wire.GroupInfo, err error) {
	extended := r.Offer.FeaturesHi.Has(wire.FeatureHiGroupPolicy)
	err = r.run(ctx, readOperation, func(g *group) error {
		switch info = g.describe(); {
		case !extended:
		case g.exists:
			info.Suspects = g.countSuspects()
		case r.needsParent(g):
			return errNeedParent
		case r.parent != nil && r.parent.Exists: // describe the group that the first poll will create
			future := group{at: g.at}
			future.create(r.parent)
			info = future.describe()
			info.Committed = nil
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !extended {
		info = &wire.GroupInfo{Committed: info.Committed, Tail: info.Tail, InFlight: info.InFlight, Owed: info.Owed, DeadLetters: info.DeadLetters, Lag: info.Lag}
	}
	if !r.Offer.FeaturesHi.Has(wire.FeatureHiGroupBatch) {
		info.Lag = 0
	}
	info.RequestID = m.RequestID
	return info, nil
}

// apply applies a request that needs one operation. After an error, g is unchanged and the response is meaningless.
func (r *request) apply(g *group, request wire.Message) (wire.Message, error) {
	switch m := request.(type) {
	case *wire.GroupAck:
		return &wire.CacheOK{RequestID: m.RequestID}, g.ack(m.Offset, 0)
	case *wire.GroupNack:
		return &wire.CacheOK{RequestID: m.RequestID}, g.nack(m.Offset, m.Attempts, m.DelayMS, "")
	case *wire.GroupExtend:
		return &wire.GroupExtended{RequestID: m.RequestID, VisibleMS: clampMillis(m.ExtendMS)}, g.extend(m.Offset, m.Attempts, m.ExtendMS)
	case *wire.GroupDeadLetter:
		return &wire.CacheOK{RequestID: m.RequestID}, g.deadLetter(m.Offset, m.Reason)
	case *wire.GroupDiscard:
		_, err := g.resolve(wire.GroupResolveDiscard, []uint64{m.Offset})
		return &wire.CacheOK{RequestID: m.RequestID}, err
	case *wire.GroupRedrive:
		_, err := g.resolve(wire.GroupResolveRedrive, []uint64{m.Offset})
		return &wire.CacheOK{RequestID: m.RequestID}, err
	case *wire.GroupResolve:
		return g.resolveRequest(m)
	case *wire.GroupDeadLetters:
		return &wire.GroupDeadLetterList{RequestID: m.RequestID, Offsets: g.dead.offsets(0, maxDeadLetters)}, nil
	case *wire.GroupDeadLetterRead:
		return g.readDeadLetters(m, r.Reserve)
	case *wire.GroupRetryRead:
		if g.exists && g.legacy {
			return nil, sharedFormatError()
		}
		return g.readRetries(m, r.Reserve)
	case *wire.GroupSeek:
		return r.seek(g, m)
	case *wire.GroupSync:
		return r.sync(g, m)
	case *wire.GroupDelete:
		existed := g.exists
		if existed {
			g.remove()
		}
		return &wire.GroupDeleted{RequestID: m.RequestID, Existed: existed}, nil
	}
	return nil, invalidError("%s is not a consumer group request", request.MessageType())
}

func (r *request) seek(g *group, m *wire.GroupSeek) (*wire.GroupPosition, error) {
	switch {
	case g.exists && m.IfNew:
		return &wire.GroupPosition{RequestID: m.RequestID, Offset: g.cursor()}, nil
	case g.exists:
	case r.needsParent(g) || m.MustExist && r.parent == nil && g.at.index > 0:
		return nil, errNeedParent
	case m.MustExist && (r.parent == nil || !r.parent.Exists):
		return nil, notFoundError(m.Group)
	}
	err := g.seek(m.Start, r.parent)
	return &wire.GroupPosition{RequestID: m.RequestID, Offset: g.next, Moved: true}, err
}

func (r *request) sync(g *group, m *wire.GroupSync) (*wire.GroupSettings, error) {
	if m.Check != nil && len(m.Check.Keys) > wire.MaxGroupBatch {
		return nil, limitError("batch_too_large", "the request has %d keys, the limit is %d", len(m.Check.Keys), wire.MaxGroupBatch)
	}
	if m.Pull && g.at.index > 0 {
		if r.parent == nil {
			return nil, errNeedParent
		}
		if err := g.pull(r.parent, m.Start); err != nil {
			return nil, err
		}
	}
	response := g.report()
	response.RequestID = m.RequestID
	if m.Check != nil {
		response.Busy = g.busyKeys(m.Check)
	}
	var err error
	if m.Frontier {
		response.Frontier, err = g.frontier()
	}
	return response, err
}
