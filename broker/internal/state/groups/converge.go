package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const (
	// Polls compare a group's settings with those of other shards every refreshInterval, for at most refreshTimeout.
	refreshInterval = 10 * time.Second
	refreshTimeout  = 500 * time.Millisecond
	// pushTimeout leaves time to report the unavailable shards before a client's or relay's request times out.
	pushTimeout     = 4 * time.Second
	maxListedShards = 8
)

type refreshKey struct {
	incarnation string
	shard       uint32
	name        string
}

// refreshSettings lets a shard adopt a change of settings that it missed. A failure needs no report, because a later
// poll compares the settings again.
func (c *Coordinator) refreshSettings(ctx context.Context, r *request) {
	if r.site.Shards() < 2 || !r.site.Gate.Enabled(capability.GroupPolicies) {
		return
	}
	done, first := c.beginRefresh(refreshKey{r.site.Stream.GroupIncarnation, r.site.Index, r.ref.Group})
	if !first {
		<-done // so that no poll claims records under outdated settings
		return
	}
	defer close(done)
	fetch, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	parent, err := r.fetchParent(fetch)
	if err != nil || parent.Revision == 0 {
		return
	}
	_ = r.run(ctx, pollOperation, func(g *group) error {
		if !g.exists {
			return nil
		}
		return g.pull(parent, nil)
	})
}

func (c *Coordinator) beginRefresh(key refreshKey) (done chan struct{}, first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.refreshesEnd) {
		c.refreshes, c.refreshesEnd = make(map[refreshKey]chan struct{}), now.Add(refreshInterval)
	}
	done, known := c.refreshes[key]
	if !known {
		done = make(chan struct{})
		c.refreshes[key] = done
	}
	return done, !known
}

// broadcast sends m to all other shards, even if some fail, and passes the results to handle one at a time.
func (r *request) broadcast(ctx context.Context, timeout time.Duration, m wire.GroupSync, handle func(uint32, *wire.GroupSettings, error)) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var tasks errgroup.Group
	tasks.SetLimit(maxSiblingRequests)
	for shard := range r.site.Shards() {
		if shard == r.site.Index {
			continue
		}
		tasks.Go(func() error {
			m := m
			m.GroupRef = r.refTo(shard)
			response, err := send[*wire.GroupSettings](ctx, r.site, &m)
			mu.Lock()
			defer mu.Unlock()
			handle(shard, response, err)
			return nil
		})
	}
	_ = tasks.Wait() // no task returns an error
}

// newestSettings returns the newest settings of the other shards that respond. Exists is false if none was configured.
func (r *request) newestSettings(ctx context.Context) *wire.GroupSettings {
	newest := new(wire.GroupSettings)
	if r.site.Gate.Enabled(capability.GroupPolicies) {
		r.broadcast(ctx, refreshTimeout, wire.GroupSync{}, func(_ uint32, s *wire.GroupSettings, err error) {
			if err == nil && s.Revision > newest.Revision {
				newest = s
			}
		})
	}
	return newest
}

// pushSettings makes the other shards copy the settings of shard 0. Its error names the shards that did not confirm.
func (r *request) pushSettings(ctx context.Context, pull wire.GroupSync) error {
	failed := make(map[uint32]error)
	r.broadcast(ctx, pushTimeout, pull, func(shard uint32, _ *wire.GroupSettings, err error) {
		if err != nil {
			failed[shard] = err
		}
	})
	if len(failed) == 0 {
		return nil
	}
	shards := slices.Sorted(maps.Keys(failed))
	out, cause := notReadyError(""), failed[shards[0]].Error()
	if e, ok := errors.AsType[*stream.Error](failed[shards[0]]); ok {
		if cause = e.Message; e.Retry == wire.RetryFatal {
			out = &stream.Error{Code: e.Code, Retry: e.Retry, Reason: e.Reason}
		}
	}
	out.Message = fmt.Sprintf("the group's settings are stored on all shards except %s: %s", listShards(shards), cause)
	if pull.Start != nil {
		out.Message += "; repeat the request before consumers poll, or the group starts at the oldest record there"
	}
	return out
}

func listShards(shards []uint32) string {
	var names []string
	for _, shard := range shards[:min(len(shards), maxListedShards)] {
		names = append(names, strconv.FormatUint(uint64(shard), 10))
	}
	switch list := strings.Join(names, ", "); {
	case len(shards) == 1:
		return "shard " + list
	case len(shards) > len(names):
		return fmt.Sprintf("shards %s and %d more", list, len(shards)-len(names))
	default:
		return "shards " + list
	}
}
