package httpapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/rules/shardplan"
)

var errOutdatedLayout error = newError(wire.CodeShardUnavailable, wire.ReasonShardsMismatch, "this broker has not learned of the added shards yet")

// errStandbyBehindLayout is errOutdatedLayout on a standby, which learns of added shards before it has their predecessors' records.
var errStandbyBehindLayout error = &stream.Error{
	Code: wire.CodeShardUnavailable, Retry: wire.CodeShardUnavailable.DefaultRetry(), Reason: wire.ReasonShardsMismatch, Err: errOutdatedLayout,
	Message: "the standby has not copied the records that precede the added shards yet",
}

// subscribeAll fills in f.from and subscribes at those positions. The subscription is nil for a shard that the response
// does not need, or that is in f.postponed. If the layout proves outdated, it starts again for up to startWait.
func (f *follower) subscribeAll() ([]*subscription, error) {
	countKnown := !f.mergesKeys() || f.syncShardCount()
	deadline := time.Now().Add(startWait)
	for delays := sleep.Doubling(firstRetry, lastRetry); ; {
		subs, err := f.trySubscribeAll(countKnown)
		if errors.Is(err, errReset) {
			f.resets = true
			subs, err = f.trySubscribeAll(countKnown)
		}
		if !errors.Is(err, errOutdatedLayout) || time.Now().After(deadline) || sleep.For(f.out.ctx, delays.NextBackOff()) != nil {
			return subs, err
		}
	}
}

// trySubscribeAll postpones an unavailable shard, so that the other shards can start. It fails instead if that shard must
// start at the latest offset, which an event id cannot express, if the shard's first offset is needed to report a
// recreation, or if the shard can have a selected key's older records. Any shard can if the shard count is unconfirmed.
// It also fails after an abandoned survey, because the client would have replaced values for as long as the outage lasts.
func (f *follower) trySubscribeAll(countKnown bool) ([]*subscription, error) {
	f.describe = sync.OnceValues(func() (service.Description, *stream.Error) { return f.request.Describe(f.request.name, nil) })
	st, shards, err := f.selectShards(countKnown)
	if err != nil {
		return nil, err
	}
	openings, err := f.planOpenings(st, shards, countKnown)
	if err != nil {
		return nil, err
	}
	history, historyKnown := wire.ShardHistory(nil), true
	if shards > 1 && !f.request.keys.IsZero() {
		history, historyKnown = f.request.shardHistory(st)
	}
	if err := f.prepareRanks(st, history, openings); err != nil {
		return nil, err
	}
	f.readsPages.Store(f.looksUp || !f.latestPerKey && f.needsLeaderOffsets(history))
	subs, errs := make([]*subscription, shards), make([]error, len(openings))
	for i, o := range openings {
		f.tasks.Go(func() {
			subs[o.Shard], errs[i] = f.subscribe(int(o.Shard), o.Start, f.resumed || !o.Initial, startWait)
		})
	}
	f.tasks.Wait()
	layoutKnown := !f.recreated && countKnown && historyKnown
	othersCanJoinLater := f.others == earliest && layoutKnown && !f.surveyAbandoned
	partial := othersCanJoinLater && slices.Contains(errs, nil)
	f.postponed = nil
	var outdated error
	for i, o := range openings {
		switch sub := subs[o.Shard]; {
		case sub != nil && f.plan != nil && f.plan.outdated(sub.Shard().SealedEpoch()):
			outdated = errOutdatedLayout
		case sub != nil:
			f.from[o.Shard] = f.expectedStart(o, sub.StartOffset())
		case partial && unavailable(errs[i]) && !mayHaveOlderRecords(history, int(o.Shard)) && !f.replayNeeds(o):
			f.postponed = append(f.postponed, o)
		case err == nil:
			err = errs[i]
		}
	}
	switch err = cmp.Or(err, outdated); {
	case err != nil:
	case f.latestPerKey: // a merge would send every record
		err = f.beginRounds(subs)
	case f.plan != nil:
		err = f.orderStored(st, f.rankedLayout(history), subs)
	}
	if err != nil {
		for _, sub := range subs {
			if sub != nil {
				sub.Cancel()
			}
		}
		return nil, err
	}
	if f.plan != nil && !f.latestPerKey && !f.looksUp { // a reset would find the same holes
		f.expectHoles(subs)
	}
	return subs, nil
}

// selectShards validates the requested position and sets f.from. It returns the number of shards in the response.
func (f *follower) selectShards(countKnown bool) (st *stream.Stream, shards int, err error) {
	if st, err = f.request.source.Stream(); err == nil && !f.resumed {
		st, err = f.svc.ConfirmShard(f.out.ctx, st, uint32(max(f.shard, len(f.id.cursor)-1, 0)))
	}
	if err != nil {
		return nil, 0, err
	}
	f.incarnation = st.Incarnation
	f.holdsLog = !f.svc.Cluster && f.svc.RelayID == "" && st.Durability != stream.Postgres
	total, shards := int(layoutOf(st).Shards), 1
	if f.keys != nil && f.keys.Exact {
		f.shard = int(wire.ShardOf([]byte(f.keys.Prefix), true, uint32(total), st.Routing))
	} else if f.shard == allShards {
		shards = total
	}
	if err := f.identify(st); err != nil {
		return nil, 0, err
	}
	f.out.horizons.Store(&f.id.horizons)
	if f.from = slices.Clone(f.id.cursor); f.recreated {
		f.from = nil
		f.out.horizons.Store(nil)
	}
	// A resumed cursor may have more shards, because the previous broker may have known of added shards.
	if (!f.resumed || f.recreated) && (f.shard >= total || len(f.from) > total) {
		return nil, 0, noSuchShard(max(f.shard, len(f.from)-1), total)
	}
	if len(f.from) > shards && f.keys == nil { // adoptLayout opens the other shards once they appear
		f.svc.RefreshShards(f.request.name)
		// Without a matching tag, the id may be from an earlier stream that had more shards.
		if f.mergesKeys() && f.id.tag != "" && f.id.tag == tagOf(f.identity) {
			if countKnown && f.svc.RelayID == "" { // a relay's count can be old even after a refresh
				return nil, 0, noSuchShard(len(f.from)-1, total)
			}
			return nil, 0, errOutdatedLayout
		}
	}
	return st, shards, nil
}

// planOpenings extends f.from to all shards, and returns those to subscribe to, by their index in the cursor.
func (f *follower) planOpenings(st *stream.Stream, shards int, countKnown bool) (openings []shardplan.Opening, err error) {
	request := shardplan.Request{Keys: f.plannedKeys(), Positions: slices.Clone(f.from), Start: f.others, Resumed: len(f.from) > 0}
	f.from = f.from.extend(shards, f.others)
	if f.shard != allShards || f.keys != nil { // the response has a fixed set of shards
		for i := range uint32(shards) {
			if f.since != nil {
				if f.from[i], _, err = f.findTime(i, *f.since); err != nil {
					return nil, err
				}
			}
			openings = append(openings, shardplan.Opening{Shard: i, Start: f.from[i], Initial: true})
		}
		return openings, nil
	}
	if f.since != nil {
		request.Start = earliest
	}
	r := shardplan.NewReader(layoutOf(st), request)
	if synced := f.mergesKeys() && countKnown && f.svc.RelayID == ""; f.readsStored() && !synced {
		r.Confirm(f.confirmPlacement)
	}
	if f.since != nil {
		err = r.LocateTime(*f.since, f.findTime, f.findOldest)
	} else {
		f.readsPages.Store(true)
		compacted := f.others.Last() > 0 && f.mergesKeys() && f.mayBeCompacted()
		readLast := func(shard, n uint32, start wire.Start) ([]shardplan.Match, shardplan.Range, error) {
			return f.readLast(r, shard, n, start, compacted)
		}
		err = r.LocateLast(shardplan.SearchLast(compacted, readLast), f.findTime, f.findOldest)
	}
	for i := range f.from {
		f.from[i] = r.Position(uint32(i))
	}
	f.plan = &feedPlan{reader: r}
	openings = r.Open()
	for i, o := range openings {
		if o.GapFrom > o.Start.Offset && request.Resumed { // the position may be too old although no match was removed
			openings[i].Initial = false
		}
	}
	return openings, err
}

func (f *follower) confirmPlacement(wait time.Duration) shardplan.Placement {
	ctx, cancel := context.WithTimeout(f.out.ctx, wait)
	defer cancel()
	return f.svc.ConfirmPlacement(ctx, f.request.name, nil)
}

func (f *follower) findTime(i uint32, since time.Time) (wire.Start, bool, error) {
	shard := f.shardAt(int(i))
	at, found, err := f.request.startAtTime(f.out.ctx, shard, since)
	return at, found, nameShard(err, shard)
}

// findOldest implements shardplan.FindOldest.
func (f *follower) findOldest(shard uint32) (uint64, error) {
	sub, err := f.subscribe(int(shard), earliest, false, startWait)
	if err != nil {
		return 0, err
	}
	sub.Cancel()
	return sub.StartOffset(), nil
}

func (f *follower) mayBeCompacted() bool {
	d, e := f.describe()
	return e != nil || d.Details.Compacted
}

// readLast implements shardplan.ReadLast.
func (f *follower) readLast(plan *shardplan.Reader, shard, n uint32, start wire.Start, compacted bool) (matches []shardplan.Match, read shardplan.Range, err error) {
	sub, err := f.subscribe(int(shard), start, false, startWait)
	if err != nil {
		return nil, read, err
	}
	sub.Cancel()
	l := plan.Layout()
	if last := len(l.History) - 1; !l.Routed && last >= 0 && l.History[last].Sealed && sub.LagsBehind(l.History[last].Tail(shard)) {
		if st, err := f.request.source.Stream(); err == nil && st.Standby {
			return nil, read, errStandbyBehindLayout
		}
		return nil, read, errOutdatedLayout // the fed shard ends before its source
	}
	read = shardplan.Range{Shard: shard, Start: sub.StartOffset(), End: sub.LiveOffset()}
	// In a compacted shard, the read can find more or fewer matches than the search did.
	for next := read.Start; next < read.End && (compacted || len(matches) < int(n)); {
		from := next
		err := f.request.source.Read(f.out.ctx, shard, wire.StartAt(from), maxLimit, func(p *service.Page) {
			for i := range p.Records {
				r := &p.Records[i]
				matches = append(matches, plan.Match(shard, r.Offset, &r.Attributes))
			}
			next = p.Next
		})
		if compacted {
			matches = matches[max(len(matches)-int(n), 0):]
		}
		if removed, ok := errors.AsType[*stream.CursorError](err); ok {
			next, err = removed.Available, nil
		}
		if err != nil || next <= from {
			return matches, read, nameShard(err, shard)
		}
	}
	return matches, read, nil
}

// expectedStart returns the position from which the client expects the records of a shard whose subscription began at
// start. Any offsets between them are a gap.
func (f *follower) expectedStart(o shardplan.Opening, start uint64) wire.Start {
	if o.Initial {
		return o.Start
	}
	first := f.firstRecord(int(o.Shard))
	if first == earliest && o.GapFrom == 0 {
		return wire.StartAt(start)
	}
	return wire.StartAt(min(max(o.GapFrom, first.Offset), start))
}
