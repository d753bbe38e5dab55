package httpapi

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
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

	svc           *service.Service
	request       *request
	out           eventWriter
	incarnation   string         // the stream when the response began
	initialShards int            // shard count when the response began
	unwatch       func()         // stops watching for added shards; nil if there is no watch
	liveShards    atomic.Int32   // number of shards that have not yet reported the stream's deletion
	tasks         sync.WaitGroup // feeders and attempts to subscribe
}

func (f *follower) shardAt(i int) uint32 { return uint32(max(f.shard, 0) + i) }

// subscribeAll fills in f.from and subscribes at those positions. It returns a nil subscription for an unavailable
// shard, so that the other shards can start. If the unavailable shard must start at the latest offset, the request
// fails instead, because an event id cannot express that position.
func (f *follower) subscribeAll() ([]*service.Subscription, error) {
	st, err := f.request.source.Stream()
	if err != nil {
		return nil, err
	}
	shards := len(st.Places())
	f.incarnation = st.Incarnation
	switch {
	case f.resumed: // accept a cursor with more shards, because the previous broker may have known of added shards
	case f.shard >= shards || len(f.from) > shards:
		return nil, noSuchShard(max(f.shard, len(f.from)-1), shards)
	}
	if f.shard != allShards {
		shards = 1
	}
	f.from = f.from.extend(shards, f.others)
	if len(f.from) > shards { // the cursor has shards unknown here; addShards subscribes to them once they appear
		f.svc.RefreshShards(f.request.name)
	}
	subs, errs := make([]*service.Subscription, shards), make([]error, shards)
	for i, from := range f.from[:shards] {
		f.tasks.Go(func() { subs[i], errs[i] = f.subscribe(i, from, f.resumed, startWait) })
	}
	f.tasks.Wait()
	partial := f.others == earliest && slices.Contains(errs, nil)
	for _, err := range errs {
		if err == nil || partial && unavailable(err) {
			continue
		}
		for _, sub := range subs {
			if sub != nil {
				sub.Cancel()
			}
		}
		return nil, err
	}
	return subs, nil
}

func noSuchShard(shard, shards int) error {
	return invalid("there is no shard %d: the stream has %d", shard, shards)
}

func unavailable(err error) bool {
	return retryable(err) && classify(err).Code == wire.CodeShardUnavailable
}

// subscribe subscribes to shard i, and retries for up to the wait duration while the shard is unavailable. When
// resuming, it skips records that are no longer retained.
func (f *follower) subscribe(i int, from wire.Start, resuming bool, wait time.Duration) (*service.Subscription, error) {
	var shape stream.Shape = textShape{}
	if f.asJSON {
		shape = jsonShape{f.shardAt(i)}
	}
	deadline := time.Now().Add(wait)
	for delay := firstRetry; ; delay = min(2*delay, lastRetry) {
		sub, err := f.request.source.Subscribe(f.shardAt(i), from, shape)
		if c, ok := errors.AsType[*stream.CursorError](err); ok && resuming {
			if c.Reason == stream.TooOld && c.Available > from.Offset && time.Now().Before(deadline) {
				from = wire.StartAt(c.Available)
				continue
			}
			// Retry, because this broker may be a deposed leader that is behind the broker that issued the event id.
			err = newError(wire.CodeShardUnavailable, stream.ReasonNotReady, "shard %d: %s", f.shardAt(i), classify(err).Message)
		}
		if err == nil || !unavailable(err) || time.Now().After(deadline) || !f.sleep(delay) {
			return sub, err
		}
	}
}

// sleep waits for d. It returns false if the response ends first.
func (f *follower) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-f.out.ctx.Done():
		return false
	}
}

// start sends head and the "start" event, and then starts a feeder for each shard. That event's id lets a client resume
// before it has received a record.
func (f *follower) start(to sink, head []byte, subs []*service.Subscription, keepAlive time.Duration) {
	at := slices.Clone(f.from)
	for i, sub := range subs {
		if sub != nil && at[i].Kind != wire.StartOffset {
			at[i] = wire.StartAt(sub.StartOffset())
		}
	}
	f.liveShards.Store(int32(len(subs)))
	f.initialShards, f.out.shards = len(subs), len(subs)
	f.out.open(to, head, at, keepAlive)
	for i, sub := range subs {
		if sub == nil {
			f.resumeShard(i, f.from[i])
		} else {
			f.startFeeder(i, f.from[i], sub)
		}
	}
	if f.shard != allShards {
		return
	}
	if watch := f.svc.Watch; watch != nil {
		f.unwatch = watch(f.request.name, f.addShards)
	}
	if st, err := f.request.source.Stream(); err == nil {
		f.addShards(st) // shards may have been added before the watch began
	}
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
	f.request.close()
}

func (f *follower) addShards(st *stream.Stream) {
	shards := len(st.Places())
	if shards <= f.initialShards || st.Incarnation != f.incarnation {
		return
	}
	f.tasks.Go(func() {
		from := slices.Clone(f.from).extend(shards, earliest)
		for i := f.out.addShards(shards); i < shards; i++ {
			f.liveShards.Add(1)
			f.resumeShard(i, from[i])
		}
	})
}

func (f *follower) resumeShard(i int, from wire.Start) {
	f.tasks.Go(func() {
		if !f.sleep(firstRetry) {
			return
		}
		sub, err := f.subscribe(i, from, true, resumeWait)
		if err != nil {
			f.out.sendEnd(err)
			return
		}
		f.startFeeder(i, from, sub)
	})
}

func (f *follower) startFeeder(i int, from wire.Start, sub *service.Subscription) {
	if from == earliest && (f.hasPosition || i >= f.initialShards) { // the shard was added after the client began to read
		from = f.firstRecord(i)
	}
	if from.Kind == wire.StartOffset && from.Offset < sub.StartOffset() {
		f.out.sendGap(i, gap{Shard: f.shardAt(i), From: from.Offset, To: sub.StartOffset()})
	}
	f.tasks.Add(1)
	sub.Start(&shardWriter{out: &f.out, index: i}, nil, func(end stream.End) {
		defer f.tasks.Done()
		f.handleEnd(i, end)
	})
}

// firstRecord returns the position of the first record that shard i ever had, or earliest if it is unknown.
func (f *follower) firstRecord(i int) wire.Start {
	if st, err := f.request.source.Stream(); err == nil {
		if id := st.Identity(f.shardAt(i)); id.Incarnation != "" {
			return wire.StartAt(id.First)
		}
	}
	return earliest
}

func (f *follower) handleEnd(i int, end stream.End) {
	switch reason := end.Reason.String(); end.Reason {
	case stream.EndMoved, stream.EndDeposed, stream.EndShutdown, stream.EndTooOld:
		f.resumeShard(i, wire.StartAt(end.Next))
	case stream.EndCancelled, stream.EndSlow:
		f.out.abort()
	case stream.EndDeleted:
		if f.liveShards.Add(-1) == 0 { // end the response only after every shard has delivered its remaining records
			f.out.sendEnd(&stream.Error{Code: wire.CodeNotFound, Retry: wire.RetryFatal, Reason: reason, Message: "the stream was deleted"})
		}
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
