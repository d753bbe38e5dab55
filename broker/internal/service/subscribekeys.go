package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// Keys returns the filter that applies to all subscriptions and page reads of the source.
func (src *Source) Keys() wire.KeyFilter { return src.opened.keys }

// KeyFilterError converts an error of wire.NewKeyFilter or KeyFilter.Validate into the error for the client.
func KeyFilterError(err error) *stream.Error {
	e := Errorf(wire.KeyFilterCode(err), "%v", err)
	e.Reason, e.Retry = wire.ReasonKeyFilter, wire.RetryFatal
	return e
}

// checkSelection validates a request's key filter and the number of last records that it starts at.
func checkSelection(target *wire.Target, keys wire.KeyFilter, last uint64) *stream.Error {
	switch {
	case keys.IsZero() && last == 0:
		return nil
	case keys.Validate() != nil:
		return KeyFilterError(keys.Validate())
	case target.Cache:
		return KeyFilterError(errors.New("key_filter and last apply only to streams; use cache_filter for a cache"))
	case last > wire.MaxLastRecords:
		e := Errorf(wire.CodeLimitExceeded, "cannot start at the last %d records: the limit is %d", last, wire.MaxLastRecords)
		e.Reason, e.Retry = wire.ReasonKeyFilter, wire.RetryFatal
		return e
	}
	return nil
}

// checkRounds validates the options of a subscription to the latest record of each key.
func checkRounds(target *wire.Target, o *stream.SubscribeOptions) *stream.Error {
	var problem string
	switch {
	case !o.LatestPerKey && o.Interval == 0:
		return nil
	case !o.LatestPerKey:
		problem = "an interval requires latest_per_key"
	case target.Cache:
		problem = "latest_per_key applies only to streams; watch a cache with its snapshot instead"
	case o.Interval < 0 || o.Interval > wire.MaxRoundInterval:
		problem = fmt.Sprintf("the interval %v is not between 0 and %v", o.Interval, wire.MaxRoundInterval)
	case !o.Offsets:
		problem = "latest_per_key requires a client that supports event offsets"
	default:
		return nil
	}
	e := Errorf(wire.CodeInvalidRequest, "%s", problem)
	e.Retry = wire.RetryFatal
	return e
}

// subscribeAt subscribes to a local shard or fed shard, after it has resolved a start position that the shard cannot.
// The end of the request context interrupts its waits.
func (c *Conn) subscribeAt(request context.Context, at *Location, o stream.SubscribeOptions) (*stream.Subscription, error) {
	if !o.Keys.IsZero() && (!o.Offsets || !o.Lagged) {
		return nil, KeyFilterError(errors.New("a key filter requires a client that supports event offsets and subscription_lagged"))
	}
	if o.HistoryEnd == nil {
		refreshEnd(request, at.Shard)
	}
	if n := o.Start.Last(); n > 0 {
		return c.subscribeAtLast(request, at, o, int(n))
	}
	if source, ok := at.Place.(feedSource); ok && o.Start.Kind == wire.StartLatest && !o.LatestPerKey {
		return c.subscribeAtFedEnd(request, at, source, o)
	}
	if err := c.prepareStart(request, at.Place, &o); err != nil {
		return nil, err
	}
	if _, prepared := at.Place.(stream.Preparer); !prepared && o.Start.Kind == wire.StartOffset {
		// The shard reports a drill's offset as out of range, so that the subscriber loads the current values again.
		if err := c.svc.confirmMarkBelow(request, at.Shard, o.Start.Offset); err != nil && (!o.LatestPerKey || !mayBeFromDrill(err)) {
			return nil, err
		}
	}
	return at.Shard.Subscribe(o)
}

// feedSource is the stream.Place of a relay's or proxy's shard.
type feedSource interface {
	LeaderEnd(ctx context.Context) (uint64, error)
}

// subscribeAtFedEnd subscribes to a fed shard's new records. If that shard lags behind a sealed tail, it starts at the
// leader's end. A key's older record would otherwise arrive without the later ones in the key's next shard.
func (c *Conn) subscribeAtFedEnd(request context.Context, at *Location, source feedSource, o stream.SubscribeOptions) (*stream.Subscription, error) {
	if err := c.prepareStart(request, at.Place, &o); err != nil {
		return nil, err
	}
	sub, err := at.Shard.Subscribe(o)
	if err != nil || !sub.LagsBehind(o.SealedTail) {
		return sub, err
	}
	sub.Close()
	ctx, cancel := context.WithTimeout(request, c.svc.PrepareWait)
	defer cancel()
	if o.Live, err = source.LeaderEnd(ctx); err != nil {
		return nil, err
	}
	o.Start.Offset = o.Live
	return at.Shard.Subscribe(o)
}

func (c *Conn) subscribeAtLast(request context.Context, at *Location, o stream.SubscribeOptions, n int) (*stream.Subscription, error) {
	latest := stream.SubscribeOptions{LatestPerKey: o.LatestPerKey} // that option makes a fed shard confirm its end
	if err := c.prepareStart(request, at.Place, &latest); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(request, c.svc.PrepareWait)
	defer cancel()
	if !poll(ctx, func() bool { return at.Shard.Mark() >= latest.Live }) { // a fed shard may still be receiving records
		return nil, notServedError(&stream.Elsewhere{})
	}
	mark := at.Shard.Mark()
	if _, ok := at.Place.(stream.MatchingPreparer); ok && !o.Keys.IsZero() { // only the source has a key index
		// A fed shard that ends below a sealed tail may lack records that precede the key's records in other shards.
		if offset, ok := at.Shard.OffsetOfLastInRing(ctx, o.Keys, n, mark); ok && mark >= o.SealedTail {
			return c.subscribeAtFound(request, at, o, offset, mark)
		}
		resolved := o
		if err := c.prepareStart(request, at.Place, &resolved); err == nil {
			resolved.HistoryEnd = new(resolved.Live)
			return at.Shard.Subscribe(resolved)
		} else if !errors.Is(err, errors.ErrUnsupported) {
			return nil, err
		}
	}
	searching := o.Following.Bind(request)
	if o.Following != nil {
		searching, cancel = context.WithTimeout(searching, followerSearchTimeout)
		defer cancel()
	}
	offset, err := offsetOfLast(searching, at.Shard, o.Keys, n, mark)
	if err != nil {
		return nil, err
	}
	return c.subscribeAtFound(request, at, o, offset, mark)
}

// subscribeAtFound subscribes at the offset that a search for the last records below mark has found.
func (c *Conn) subscribeAtFound(request context.Context, at *Location, o stream.SubscribeOptions, offset, mark uint64) (*stream.Subscription, error) {
	o.Start, o.HistoryEnd = wire.StartAt(offset), &mark
	sub, err := c.subscribeAt(request, at, o)
	if e, ok := errors.AsType[*stream.CursorError](err); ok && e.Reason == stream.TooOld { // removed since the search
		o.Start = wire.Start{Kind: wire.StartEarliest}
		return c.subscribeAt(request, at, o)
	}
	return sub, err
}

// lastSearchTimeout limits a search for the last matching records, which scans the shard unless it can use an index.
// It is below a relay's timeout for upstream requests, so that the relay can tell a slow search from an outage.
const lastSearchTimeout = 5 * time.Second

// followerSearchTimeout leaves time to repeat a slow search at the leader before the client's request times out.
const followerSearchTimeout = time.Second

var errLastSearch = errors.New("the search for the last matching records timed out; start at an offset or a time, or name exact keys")

func offsetOfLast(ctx context.Context, shard *stream.Shard, keys wire.KeyFilter, n int, mark uint64) (uint64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lastSearchTimeout, errLastSearch)
	defer cancel()
	offset, err := shard.OffsetOfLast(ctx, keys, n, mark)
	if err != nil && errors.Is(context.Cause(ctx), errLastSearch) {
		return 0, searchTimeoutError(shard.IndexServes(keys))
	}
	return offset, err
}

// searchTimeoutError ends a search that has taken lastSearchTimeout. It is retryable if the key index will make it fast.
func searchTimeoutError(indexable bool) *stream.Error {
	if indexable {
		return retryAfter(wire.CodeShardUnavailable, wire.ReasonIndexing, time.Second,
			"the search by key timed out while the broker builds the shard's key index; retry, and check the broker's free disk space and memory if this persists")
	}
	e := KeyFilterError(errLastSearch)
	e.Code = wire.CodeLimitExceeded
	return e
}

// filterBytes returns the memory that a subscription's filter adds to subscriptionBytes.
func filterBytes(keys wire.KeyFilter) int64 {
	if keys.IsZero() {
		return 0
	}
	return stream.FilterBytes(keys) + int64(keys.Size())
}
