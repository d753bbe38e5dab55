package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// maxSiblingRequests limits the concurrent requests that one request sends to other shards.
	maxSiblingRequests = 16
	// A poll checks the other shards for at most checkTimeout, or busyCheckTimeout if it has records to return.
	checkTimeout     = 2 * time.Second
	busyCheckTimeout = 250 * time.Millisecond
)

// errNeedParent makes request.run fetch the group's settings from another shard and repeat the operation.
var errNeedParent = errors.New("groups: the operation requires the settings of another shard")

// needsParent reports whether creating g requires settings that the request has not fetched.
func (r *request) needsParent(g *group) bool {
	return r.parent == nil && (g.at.index > 0 || g.at.shards > 1) && !g.legacy
}

func (r *request) refTo(shard uint32) wire.GroupRef {
	ref := r.ref
	ref.Shard, ref.Incarnation = shard, r.site.Stream.GroupIncarnation
	return ref
}

func send[M wire.Message](ctx context.Context, site *Site, m wire.ShardRequest) (M, error) {
	response, err := site.Send(ctx, m)
	typed, ok := response.(M)
	if err == nil && !ok {
		err = fmt.Errorf("groups: unexpected response %T to %s", response, m.MessageType())
	}
	// The other shard's broker may not have learned of an added shard or a finalization yet.
	if e, ok := errors.AsType[*stream.Error](err); ok && (e.Code == wire.CodeInvalidRequest || e.Code == wire.CodeFeatureNotEnabled) {
		err = notReadyError("shard %d: %s", m.Target().Shard, e.Message)
	}
	return typed, err
}

// fetchParent returns the group on shard 0. Shard 0 itself gets the newest settings of the other shards.
func (r *request) fetchParent(ctx context.Context) (*wire.GroupSettings, error) {
	if r.site.Index == 0 {
		return r.newestSettings(ctx), nil
	}
	if r.site.Gate.Enabled(capability.GroupPolicies) {
		return send[*wire.GroupSettings](ctx, r.site, &wire.GroupSync{GroupRef: r.refTo(0)})
	}
	// Shard 0 may be on a broker of an earlier release, and the group has no settings.
	info, err := send[*wire.GroupInfo](ctx, r.site, &wire.GroupDescribe{GroupRef: r.refTo(0)})
	if err != nil {
		return nil, err
	}
	return &wire.GroupSettings{Exists: info.Committed != nil}, nil
}

// syncSiblings sends m to the other shards below the given count, and passes each response to check.
func (r *request) syncSiblings(ctx context.Context, shards uint32, m wire.GroupSync, check func(*wire.GroupSettings) error) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(maxSiblingRequests)
	for shard := range shards {
		if shard == r.site.Index {
			continue
		}
		tasks.Go(func() error {
			m := m
			m.GroupRef = r.refTo(shard)
			if err := ctx.Err(); err != nil {
				return err
			}
			response, err := send[*wire.GroupSettings](ctx, r.site, &m)
			if err != nil {
				return err
			}
			return check(response)
		})
	}
	return tasks.Wait()
}

// configure stores a group's settings on shard 0, and then makes the other shards copy them.
func (r *request) configure(ctx context.Context, m *wire.GroupConfigure) (response *wire.GroupConfigured, err error) {
	if r.site.Index != 0 {
		return nil, invalidError("%s must be sent to shard 0", m.MessageType())
	}
	pull := wire.GroupSync{Pull: true}
	err = r.run(ctx, writeOperation, func(g *group) (err error) {
		if g.revision == 0 { // the group may have been deleted on this shard only
			if r.needsParent(g) {
				return errNeedParent
			}
			if r.parent != nil && (g.exists || m.Mode == wire.GroupUpdate) {
				if err := g.pull(r.parent, nil); err != nil {
					return err
				}
			}
		}
		// The start applies to a new group, and to one whose earlier request did not reach all shards. A group that polls
		// created has no revision, and must not skip the records of the shards that it has not polled.
		if pull.Start = nil; m.Start != nil && m.Start.Kind == wire.StartLatest && (!g.exists || g.revision != 0) {
			pull.Start = m.Start
		}
		response, err = g.configure(m)
		return err
	})
	if err != nil {
		return nil, err
	}
	return response, r.pushSettings(ctx, pull)
}

// consultSiblings sends m to the other shards below the given count, and passes their responses to add, one at a time.
// If all of them respond, it commits the change that complete makes to the group. The timeout covers both steps.
func (r *request) consultSiblings(
	ctx context.Context, timeout time.Duration, shards uint32, m wire.GroupSync, add func(*wire.GroupSettings), complete func(*group),
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	err := r.syncSiblings(ctx, shards, m, func(s *wire.GroupSettings) error {
		mu.Lock()
		defer mu.Unlock()
		add(s)
		return nil
	})
	if err != nil {
		return err
	}
	return r.run(ctx, writeOperation, func(g *group) error {
		complete(g)
		return nil
	})
}

// fetchFrontiers adds the frontiers of the shards that respond in time. If those that respond within busyCheckTimeout
// suffice for a moved key, it does not wait for the rest.
func (r *request) fetchFrontiers(ctx context.Context, c *check, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type response struct {
		shard    uint32
		settings *wire.GroupSettings // nil after a failure
	}
	responses := make(chan response)
	go func() {
		defer close(responses)
		var tasks errgroup.Group
		tasks.SetLimit(maxSiblingRequests)
		for shard := uint32(0); shard < c.shards && ctx.Err() == nil; shard++ {
			if shard != r.site.Index {
				tasks.Go(func() error {
					settings, err := send[*wire.GroupSettings](ctx, r.site, &wire.GroupSync{GroupRef: r.refTo(shard), Frontier: true})
					responses <- response{shard, settings}
					return err
				})
			}
		}
		_ = tasks.Wait() // check.missing counts the failures
	}()
	for soon := time.After(busyCheckTimeout); ; {
		select {
		case <-soon:
			if c.needsRouted() {
				cancel()
			}
		case got, open := <-responses:
			switch {
			case !open:
				return
			case got.settings != nil:
				c.add(got.shard, cmp.Or(got.settings.Frontier, new(wire.GroupFrontier)))
			case len(c.moved) == 0: // the check needs every frontier
				cancel()
			}
		}
	}
}

// confirmRouted reports whether the stream is still Routed. A publisher that needs the grace period clears that flag
// before it stores a record, but this broker's catalog can lag behind the shard.
func (r *request) confirmRouted(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return r.site.Sync(ctx) && r.site.Current().Routed
}

// runCheck fetches the other shards' frontiers, releases the records that they clear, and returns the time until the
// poll should try again. A failure needs no report, because a later poll checks again.
func (r *request) runCheck(ctx context.Context, c *check, busy bool) time.Duration {
	timeout := checkTimeout
	if busy {
		timeout = busyCheckTimeout
	}
	r.fetchFrontiers(ctx, c, timeout)
	if c.routed = c.needsRouted() && r.confirmRouted(ctx, timeout); c.missing > 0 && !c.routed {
		return handoverCheckMS * time.Millisecond
	}
	var delayMS uint64
	err := r.run(ctx, writeOperation, func(g *group) error {
		delayMS = g.completeCheck(c)
		return nil
	})
	switch {
	case err != nil:
		delayMS = handoverCheckMS
	case c.missing == 0 && c.redriven != nil && r.runRedriveCheck(ctx, c.redriven, timeout):
		delayMS = 0
	}
	return time.Duration(delayMS) * time.Millisecond
}
