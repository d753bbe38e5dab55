package adminapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// resealDelay is the pause before a postponed addition is sealed a third time, because each attempt delays publishers.
	resealDelay = 30 * time.Second
	// maxCompletions limits the streams that a Completer works on at a time.
	maxCompletions = 64
	// sealScanRounds is the number of calls of Check for each inspection of the local shards.
	sealScanRounds = 5
)

// Completer finishes the additions of shards that were interrupted or postponed, and applies missed changes of a
// mirror role to the local shards. One goroutine calls its methods.
type Completer struct {
	Streams Streams
	// Failed receives the error of each attempt, on any goroutine.
	Failed func(catalog.Name, error)

	tasks      sync.WaitGroup
	unfinished *registry.Selection
	attempts   map[string]*completion // by incarnation
	round      int
}

// completion is an attempt for one stream. Its goroutine sets retryAt, and then closes done.
type completion struct {
	done    chan struct{}
	retryAt time.Time
}

// Check starts an attempt for each stream that needs one. Only the metadata leader continues additions. Every broker
// ends the epochs that its shards have sealed without an intent, which a catalog that lost its latest changes causes.
func (c *Completer) Check(ctx context.Context, leadsMetadata bool) {
	if c.round++; !leadsMetadata && c.round%sealScanRounds != 0 {
		return
	}
	if c.attempts == nil {
		c.attempts, c.unfinished = make(map[string]*completion), c.Streams.Registry.Select(isUnfinished)
	}
	maps.DeleteFunc(c.attempts, func(_ string, a *completion) bool { return a.finished() && !time.Now().Before(a.retryAt) })
	for _, s := range c.unfinished.Streams() {
		e, orphaned := s.Entry, c.round%sealScanRounds == 0 && hasOrphanedSeal(s)
		if last := c.attempts[e.Incarnation]; last != nil && last.finished() && e.Epochs.Sealing {
			delete(c.attempts, e.Incarnation) // publishers are waiting
		}
		var lacking map[uint32]*stream.Shard
		if c.round%sealScanRounds == 0 {
			lacking = shardsLackingRole(s)
		}
		if due := orphaned || len(lacking) > 0 || leadsMetadata && e.Epochs.Adding != nil; !due || c.attempts[e.Incarnation] != nil || len(c.attempts) >= maxCompletions {
			continue
		}
		attempt := &completion{done: make(chan struct{})}
		c.attempts[e.Incarnation] = attempt
		c.tasks.Go(func() {
			defer close(attempt.done)
			err := errors.Join(adoptRoles(ctx, e, lacking), attempt.run(ctx, c.Streams, e, orphaned))
			if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrConflict) {
				c.Failed(e.Spec.Name, err)
			}
		})
	}
}

// isUnfinished reports whether a stream may need an attempt.
func isUnfinished(s *registry.Stream) bool {
	adding := s.Entry.Epochs.Adding != nil || s.Entry.Epochs.Sealing
	return adding || hasOrphanedSeal(s) || len(shardsLackingRole(s)) > 0
}

// Wait waits for the attempts, which end with their context.
func (c *Completer) Wait() { c.tasks.Wait() }

func (c *completion) finished() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func (c *completion) run(ctx context.Context, a Streams, seen *catalog.Entry, orphaned bool) error {
	ctx, cancel := context.WithTimeout(ctx, addShardsTimeout)
	defer cancel()
	e, err := a.newestEntry(ctx, seen.Spec.Name)
	switch {
	case err != nil || e == nil || e.Deleting || e.Incarnation != seen.Incarnation || e.Epochs.Ended != seen.Epochs.Ended:
		return err
	case e.Epochs.Adding != nil && len(a.lostShards(e)) > 0:
		return a.cancelAddition(ctx, e)
	case e.Epochs.Sealing:
		return a.resumeAddition(ctx, e)
	case orphaned:
		return a.endEpoch(ctx, e, catalog.PostponeAddition)
	case e.Epochs.Adding == nil:
		return nil
	}
	if _, err = a.sealAll(ctx, e, 0); hasCode(err, admin.CodeRefused) {
		return a.abandon(ctx, e, catalog.EndEpoch, err)
	} else if err != nil {
		return err
	}
	if err = a.Registry.Step(ctx, e, catalog.Condition{}, catalog.EpochStep{Action: catalog.BeginSealing, Epoch: e.Epochs.Current()}); err != nil {
		return err
	}
	if err = a.resumeAddition(ctx, e); err != nil {
		c.retryAt = time.Now().Add(resealDelay)
	}
	return err
}

// cancelAddition discards the pending addition of a stream with a lost shard. That shard could not return afterwards, and
// the addition may have been requested before the loss. It cannot stay pending either, because it would block the demotion
// that a failover needs.
func (a Streams) cancelAddition(ctx context.Context, e *catalog.Entry) error {
	if e.Epochs.Sealing { // a request that is still in progress ends the epoch first
		if err := sleep.For(ctx, fenceTimeout); err != nil {
			return err
		}
	}
	return a.abandon(ctx, e, catalog.EndEpoch, fmt.Errorf("the increase to %d shards was cancelled, because the lost shards %v could not return after it; "+
		"repeat the update once they have returned, or once you know that their volume is gone", e.Epochs.PendingShards(), a.lostShards(e)))
}

func hasOrphanedSeal(s *registry.Stream) bool {
	for _, k := range s.LocalShards() {
		if k.Shard != nil && k.SealedEpoch() >= s.Entry.Epochs.Current() {
			return !s.Entry.Epochs.Sealing && !s.Entry.Mirror.Standby
		}
	}
	return false
}
