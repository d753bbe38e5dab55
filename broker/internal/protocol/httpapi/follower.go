package httpapi

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/rules/shardplan"
)

const (
	// startWait is how long a new request retries an unavailable shard. It then fails or starts without that shard.
	startWait = 2 * time.Second
	// resumeWait is how long an open response retries an unavailable shard. It then ends, and the client reconnects.
	resumeWait = 10 * time.Second

	firstRetry, lastRetry = 20 * time.Millisecond, 250 * time.Millisecond
)

// follower keeps one response subscribed to its shards across leader changes and added shards. Shards are identified by
// their index in the cursor.
type follower struct {
	selection

	svc         *service.Service
	request     *request
	resumption  service.Resumption
	out         eventWriter
	from        cursor              // where each shard starts
	tag         string              // the tag of the response's event ids
	incarnation string              // Stream.Incarnation when the response began
	identity    string              // Identity.Incarnation when the response began
	recreated   bool                // whether the requested position is in an earlier stream with the same name, or resets is set
	resets      bool                // whether a response with latestPerKey cannot continue at the requested position
	canInflate  bool                // whether the client accepts compressed events
	looksUp     bool                // whether the follower only locates a key's value, and never starts
	restored    bool                // whether the stream was restored from a backup
	holdsLog    bool                // whether this broker's log is the only one, so that no event id can be ahead of it
	readsPages  atomic.Bool         // whether page reads depend on the subscriptions' offsets, so that both must use a fed shard
	plan        *feedPlan           // nil if the response reads one shard or a cache
	postponed   []shardplan.Opening // the shards that were unavailable when the response began
	merge       *storedMerge        // replaces turns if the layout needs ranks
	turns       []*historyTurn      // by shard; nil unless orderStored has set it
	lastTurn    *historyTurn        // ends with the stored records, which a shard that opens later must follow; may be nil
	unwatch     func()              // stops watching for added shards; nil if there is no watch
	liveShards  atomic.Int32        // number of open shards that have not yet reported the stream's deletion
	unsynced    unsyncedShards      // the shards that delay the "synced" event
	newest      *newestFilter       // nil unless the response discards a key's older records from other shards
	retention   *retentionWatch     // nil unless followsRetention is set
	tasks       sync.WaitGroup      // feeders, attempts to subscribe and watchRetention

	surveys         *surveyQueues
	surveyAbandoned bool // whether a survey has exceeded a limit, so that another would only delay the response

	// describe requests the stream's description at most once in each attempt to begin the response.
	describe func() (service.Description, *stream.Error)
}

// subscription is a subscription to a shard of a stream or cache.
type subscription struct {
	*service.Subscription
	watch            *service.Watch // nil for a stream
	missedTombstones bool           // whether the shard rejected the response's horizon
	continuesRounds  bool           // see shardWriter
}

// Cancel releases a subscription that has not started.
func (s *subscription) Cancel() {
	s.watch.Release()
	s.Subscription.Cancel()
}

// hasBacklog reports whether the subscription, which may be nil, starts before the end of its shard.
func (s *subscription) hasBacklog() bool { return s != nil && s.StartOffset() < s.LiveOffset() }

func (f *follower) shardAt(i int) uint32 { return uint32(max(f.shard, 0) + i) }

// nameShard adds the shard to the message of an error that reports an unavailable shard.
func nameShard(err error, shard uint32) error {
	if err == nil || !unavailable(err) {
		return err
	}
	e := *classify(err)
	e.Message = fmt.Sprintf("shard %d: %s", shard, e.Message)
	return &e
}

func noSuchShard(shard, shards int) error {
	return invalid("there is no shard %d: the stream has %d", shard, shards)
}

func unavailable(err error) bool {
	return retryable(err) && classify(err).Code == wire.CodeShardUnavailable
}

// subscribe subscribes to shard i, and retries for up to the wait duration while the shard is unavailable. When
// resuming, it moves a position that the log does not have to one that it has.
func (f *follower) subscribe(i int, from wire.Start, resuming bool, wait time.Duration) (*subscription, error) {
	deadline := time.Now().Add(wait)
	missedTombstones := false
	for delays := sleep.Doubling(firstRetry, lastRetry); ; {
		at := from
		if from.Kind == wire.StartOffset && f.keys == nil && !missedTombstones {
			at.Horizon = f.out.loadHorizons().at(i)
		}
		sub, err := f.subscribeOnce(f.shardAt(i), at)
		if err == nil {
			sub.missedTombstones = missedTombstones
		}
		if f.replaced() {
			if sub != nil {
				sub.Cancel()
			}
			return nil, f.recreatedError()
		}
		if c, ok := errors.AsType[*stream.CursorError](err); ok && resuming {
			if c.Reason == stream.Purged && !missedTombstones {
				missedTombstones = true
				continue
			}
			if next, ok := f.fallback(from, c); ok && time.Now().Before(deadline) {
				from = next
				continue
			}
			// Retry, because this broker may be a deposed leader that is behind the broker that issued the event id.
			err = newError(wire.CodeShardUnavailable, stream.ReasonNotReady, "%s", classify(err).Message)
		}
		if service.IsUnknownShard(err) { // an owner of an earlier release denies the shard until its catalog has it
			err = newError(wire.CodeShardUnavailable, stream.ReasonNotReady, "its broker has not learned of the shard yet")
		}
		if err == nil || !unavailable(err) || time.Now().After(deadline) || sleep.For(f.out.ctx, delays.NextBackOff()) != nil {
			return sub, nameShard(err, f.shardAt(i))
		}
	}
}

func (f *follower) subscribeOnce(shard uint32, from wire.Start) (*subscription, error) {
	var sub subscription
	var err error
	src := &f.request.source
	if f.keys != nil {
		shape := changeShape{shard, f.tag, *f.keys}
		sub.Subscription, sub.watch, err = f.request.WatchSource(src, shard, from, shape, shape.encodePage)
	} else {
		o := stream.SubscribeOptions{Start: from, Shape: textShape{f.tag}, Seals: f.plan != nil, Interval: f.interval}
		o.CompressedWrites = f.canInflate
		o.LatestPerKey = f.latestPerKey || f.looksUp // a value must follow every acknowledged write
		if f.latestPerKey {
			o.Shape = roundShape{shard, f.tag, f.asJSON, f.newest != nil}
		} else if f.asJSON {
			o.Shape = jsonShape{shard, f.tag}
		}
		sub.Subscription, err = src.SubscribeEvents(shard, o, !f.readsPages.Load())
	}
	if err != nil {
		return nil, err
	}
	sub.Resumption = f.resumption
	return &sub, nil
}

// startNotice is the data of the "start" event.
type startNotice struct {
	Shards          int  `json:"shards"`
	LatestPerKey    bool `json:"latest_per_key,omitempty"`
	FollowRetention bool `json:"follow_retention,omitempty"`
	// Unavailable lists the postponed shards of a response with LatestPerKey, whose "synced" event waits for them.
	Unavailable []uint32 `json:"unavailable,omitempty"`
}

// start sends head and the "start" event, and then starts a feeder for each shard. That event's id lets a client resume
// before it has received a record.
func (f *follower) start(to sink, head []byte, subs []*subscription, keepAlive time.Duration) {
	at := eventID{cursor: slices.Clone(f.from), tag: f.tag, horizons: make(horizons, len(f.from)), ranked: f.newest.ranks()}
	copy(at.horizons, f.out.loadHorizons())
	for i, sub := range subs {
		if sub == nil {
			continue
		}
		f.unsynced.add(i)
		if !sub.missedTombstones {
			at.horizons[i] = sub.Horizon()
		}
		if f.liveShards.Add(1); at.cursor[i].Kind != wire.StartOffset && !sub.watch.HasSnapshot() {
			at.cursor[i] = wire.StartAt(sub.StartOffset())
		}
	}
	f.liveShards.Add(int32(len(f.postponed)))
	started := startNotice{Shards: len(subs), LatestPerKey: f.latestPerKey, FollowRetention: f.followsRetention}
	for _, o := range f.postponed {
		f.unsynced.add(int(o.Shard))
		if f.latestPerKey {
			started.Unavailable = append(started.Unavailable, o.Shard)
		}
	}
	head = append(head, retryField(0)...)
	if f.recreated { // repeat the old id, so that a client that is cut off here still learns of the recreation
		head = f.appendRecreation(appendNotice(head, "start", started, f.id), at)
	} else {
		head = appendNotice(head, "start", started, at)
	}
	f.out.open(to, head, at, keepAlive)
	if f.followsRetention {
		f.retention = &retentionWatch{}
		f.tasks.Go(f.watchRetention)
	}
	if f.merge != nil {
		f.startMerge(subs)
	} else {
		f.startFeeders(subs)
	}
	if f.plan == nil {
		return
	}
	if watch := f.svc.Watch; watch != nil {
		f.unwatch = watch(f.request.name, f.adoptLayout)
	}
	if st, err := f.request.source.Stream(); err == nil {
		f.adoptLayout(st) // shards may have been added before the watch began
	}
}

func (f *follower) startFeeders(subs []*subscription) {
	for i := range f.turns {
		if subs[i] != nil {
			f.lastTurn = &historyTurn{previous: f.lastTurn, live: subs[i].LiveOffset(), done: make(chan struct{})}
			f.turns[i] = f.lastTurn
		}
	}
	for i, sub := range subs {
		if sub != nil {
			f.startFeeder(i, f.from[i], sub)
		}
	}
	f.openPostponed()
}

// wait blocks until the response has ended, and then releases the follower's resources.
func (f *follower) wait() {
	f.out.sink.wait(f.out.ctx)
	f.out.abort()
	if f.unwatch != nil {
		f.unwatch()
	}
	f.tasks.Wait()
	f.out.close()
	f.newest.release()
	f.request.close()
}

func (f *follower) resumeShard(i int, from wire.Start) {
	f.tasks.Go(func() {
		if sleep.For(f.out.ctx, firstRetry) != nil {
			return
		}
		o := shardplan.Opening{Shard: uint32(i), Start: from, Initial: true}
		stop := f.limitTableResume(i)
		sub, err := f.subscribe(i, from, true, resumeWait)
		stop()
		f.adoptShard(o, sub, err)
	})
}

// limitTableResume ends a response with latestPerKey unless stop is called soon, because its client considers itself synced
// until then. It uses a timer, because one attempt to subscribe can block for longer.
func (f *follower) limitTableResume(i int) (stop func() bool) {
	if !f.latestPerKey {
		return func() bool { return true }
	}
	return time.AfterFunc(service.TableResumeWait, func() {
		f.out.sendEnd(newError(wire.CodeShardUnavailable, stream.ReasonNotReady, "shard %d: its leader is unavailable, so the values may be outdated", f.shardAt(i)))
	}).Stop
}

// openShard adds a shard to a response that has started, or ends the response.
func (f *follower) openShard(o shardplan.Opening) {
	sub, err := f.subscribe(int(o.Shard), o.Start, true, resumeWait)
	f.adoptShard(o, sub, err)
}

// adoptShard acts on the result of subscribing to a shard of a response that has started.
func (f *follower) adoptShard(o shardplan.Opening, sub *subscription, err error) {
	if err != nil {
		f.out.sendEnd(err)
		return
	}
	i, from := int(o.Shard), f.expectedStart(o, sub.StartOffset())
	if f.latestPerKey && f.missesChanges(i, from, sub) {
		if !f.restartLoad(i, sub) {
			sub.Cancel()
			f.out.sendEnd(errReset)
			return
		}
		from = wire.StartAt(sub.StartOffset())
	} else {
		sub.continuesRounds = f.latestPerKey && from != earliest
	}
	f.startFeeder(i, from, sub)
}

func (f *follower) openPostponed() {
	for _, o := range f.postponed {
		f.tasks.Go(func() { f.openShard(o) })
	}
}

// leaveShard ends the response of a deleted stream once every shard has delivered its remaining records.
func (f *follower) leaveShard() {
	if f.liveShards.Add(-1) == 0 {
		f.out.sendEnd(f.deletedError())
	}
}

func (f *follower) deletedError() error {
	return &stream.Error{Code: wire.CodeNotFound, Retry: wire.RetryFatal, Reason: stream.EndDeleted.String(), Message: "the " + f.noun() + " was deleted"}
}

func (f *follower) startFeeder(i int, from wire.Start, sub *subscription) {
	f.out.followSetting(i, sub.Shard())
	if sub.watch.HasSnapshot() {
		f.startSnapshot(i, sub)
		return
	}
	f.reportGap(i, from, sub.StartOffset())
	f.adoptHorizon(i, sub.StartOffset(), sub.Horizon(), sub.missedTombstones)
	f.tasks.Add(1)
	w := &gatedWriter{shardWriter: shardWriter{out: &f.out, index: i, start: sub.StartOffset(), follower: f}, sub: sub}
	w.continuesRounds = sub.continuesRounds
	if f.newest != nil {
		w.ranks = f.newest.reader(uint32(i))
	}
	if i < len(f.turns) && f.turns[i] != nil {
		w.turn = f.turns[i]
	} else if f.lastTurn != nil {
		w.turn = &historyTurn{previous: f.lastTurn, done: make(chan struct{})}
	}
	var out egress.Writer = &w.shardWriter
	if f.plan != nil {
		f.plan.add(w)
		out = w
	}
	f.retention.setFeeder(i, sub)
	sub.Start(out, nil, func(end stream.End) {
		defer f.tasks.Done()
		f.retention.setFeeder(i, nil)
		if f.plan != nil {
			if at, finished := f.plan.remove(i, end); finished {
				w.turn.reached(math.MaxUint64)
				f.closeShard(i, at)
				return
			}
		}
		if end.Reason == stream.EndDeleted { // any other end resumes the shard with the same turn, or ends the response
			w.turn.reached(math.MaxUint64)
		}
		if sub.MustContinue(end) {
			end.Reason = stream.EndMoved
		}
		f.handleEnd(i, end, wire.StartAt(end.Next))
	})
}

// handleEnd resumes shard i at next, or ends the response, depending on why the shard's subscription ended.
func (f *follower) handleEnd(i int, end stream.End, next wire.Start) {
	switch reason := end.Reason.String(); end.Reason {
	case stream.EndMoved, stream.EndDeposed, stream.EndShutdown, stream.EndTooOld:
		f.resumeShard(i, next)
	case stream.EndCancelled, stream.EndSlow:
		f.out.abort()
	case stream.EndDeleted:
		f.leaveShard()
	case stream.EndForbidden:
		f.out.sendEnd(f.request.source.RevokedError())
	case stream.EndLagged:
		f.out.sendEnd(newError(wire.CodeOverloaded, reason, "the subscriber exceeded its lag limit; resume from the last event id"))
	case stream.EndRemoved:
		f.out.sendEnd(newError(wire.CodeShardUnavailable, reason, "an administrator ended the subscription"))
	default:
		f.out.sendEnd(&stream.Error{Code: wire.CodeStorage, Retry: wire.RetryNow, Reason: reason, Message: "the broker could not read the log"})
	}
}
