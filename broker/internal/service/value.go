package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/shardplan"
)

const (
	// valueBytes is reserved for a request in flight. Few have a record at once, because a batch is served in order.
	valueBytes = 64 << 10
	// maxValueLookups limits the shards that one request searches at once.
	maxValueLookups = 8
)

var _ = handle(TypedHandler[*wire.ValueGet]{Action: auth.StreamRead, responseBytes: valueBytes, confirmsMissing: true, ServeAll: serveValues})

// serveValues serves reads that have arrived together at one shard. They share one confirmation of the stream's layout.
func serveValues(ctx context.Context, calls []*Call, finish FinishFunc) {
	first := calls[0]
	refreshEnd(ctx, first.Shard)
	search := &valueSearch{stream: first.Stream, layout: first.Stream.Layout()}
	search.widest = search.layout
	var err error
	if slices.ContainsFunc(calls, func(c *Call) bool { return As[*wire.ValueGet](c.request).Shard == nil }) {
		err = search.confirmLayout(ctx, first.svc)
	}
	for _, c := range calls {
		if err != nil {
			finish(c, nil, err)
			continue
		}
		result, err := search.serve(ctx, c, As[*wire.ValueGet](c.request))
		finish(c, result, err)
	}
}

// valueSearch finds the newest records of keys in one stream. docs/internals/key-order.md explains why they are current.
type valueSearch struct {
	stream *stream.Stream
	layout shardplan.Layout // ranks the records
	widest shardplan.Layout // selects the shards; it allows all of them if the layout could not be confirmed
}

// confirmLayout catches up with the catalog, because a publisher may have begun to put keys in other shards.
func (v *valueSearch) confirmLayout(ctx context.Context, s *Service) error {
	if v.layout.Shards == 1 || !v.layout.NeedsConfirmation() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, v.layout.ConfirmationWait())
	defer cancel()
	facts := s.ConfirmPlacement(ctx, v.stream.Name, nil)
	current, err := s.Lookup(logTarget(v.stream.Name))
	if err != nil {
		return AsError(err)
	}
	if current.Incarnation != v.stream.Incarnation {
		return stream.ErrNotLeader
	}
	v.stream, v.layout, v.widest = current, current.Layout(), current.Layout()
	if missing := facts &^ v.layout.Placement(); missing != 0 {
		v.widest = v.layout.WithPlacement(missing, nil)
	}
	return nil
}

func (v *valueSearch) serve(ctx context.Context, c *Call, m *wire.ValueGet) (_ wire.Message, err error) {
	if e := c.svc.requireFirstCopy(v.stream); e != nil {
		return nil, e
	}
	var result *wire.ValueResult
	if m.Shard != nil || !v.widest.KeysSpanShards() && len(v.stream.Places()) == len(c.Stream.Places()) {
		result, err = v.lastOfKey(ctx, c.Shard, c.Index, m.Key)
	} else {
		result, err = v.searchShards(ctx, c, m.Key)
	}
	switch {
	case err != nil:
		return nil, err
	case m.Shard == nil && v.layout.Outdated(c.Shard.SealedEpoch()): // an addition seals every shard before a key moves
		return nil, retryAfter(wire.CodeShardUnavailable, stream.ReasonMoving, 0, "shards are being added to the stream")
	}
	result.RequestID = m.RequestID
	return result, nil
}

// searchShards returns the key's newest record in any shard.
func (v *valueSearch) searchShards(ctx context.Context, c *Call, key []byte) (*wire.ValueResult, error) {
	// An added shard can have failed to open.
	shards := slices.DeleteFunc(v.widest.ShardsOf(key), func(shard uint32) bool { return shard >= v.layout.Shards })
	if len(shards) == 1 {
		return v.searchShard(ctx, c, shards[0], key)
	}
	began := time.Now()
	results := make(chan *wire.ValueResult, 1) // has the newest so far, so that only the running searches hold other records
	results <- &wire.ValueResult{Shard: c.Index}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxValueLookups)
	for _, shard := range shards {
		group.Go(func() error {
			found, err := v.searchShard(ctx, c, shard, key)
			if err == nil {
				results <- slices.MaxFunc([]*wire.ValueResult{<-results, found}, v.compare)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	// A tombstone stays for one lifetime after its key's older values are gone. A slower search could find only such a value.
	if lifetime := v.stream.TombstoneLifetime; lifetime > 0 && time.Since(began) >= lifetime {
		return nil, retryAfter(wire.CodeShardUnavailable, stream.ReasonNotReady, 0,
			"searching the key's shards took longer than the stream's tombstone lifetime; retry, or raise that lifetime")
	}
	return <-results, nil
}

// compare orders results by their age, oldest first. A result without a record is the oldest.
func (v *valueSearch) compare(a, b *wire.ValueResult) int {
	switch {
	case a.Record == nil && b.Record == nil:
		return 0
	case a.Record == nil:
		return -1
	case b.Record == nil:
		return 1
	}
	rank := func(r *wire.ValueResult) wire.Rank {
		return v.layout.Rank(r.Shard, r.Record.Offset, new(r.Record.Attributes()))
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Record.Offset, b.Record.Offset))
}

// searchShard searches one shard at its leader.
func (v *valueSearch) searchShard(ctx context.Context, c *Call, index uint32, key []byte) (*wire.ValueResult, error) {
	shard, leader := v.stream.Places()[index].Here()
	if shard != nil {
		refreshEnd(ctx, shard)
		return v.lastOfKey(ctx, shard, index, key)
	}
	if leader.Lost || leader.Addr == "" || c.svc.Forward == nil {
		return nil, NoLeaderError(leader)
	}
	part := *c
	part.hops, part.request = 0, &wire.ValueGet{StreamRef: v.stream.Name.Ref(), Key: key, Shard: &index, Incarnation: v.stream.GroupIncarnation}
	response, err := part.forward(ctx)
	if result, ok := response.(*wire.ValueResult); ok || err != nil {
		return result, err
	}
	return nil, errors.New("service: unexpected response " + response.MessageType())
}

func (v *valueSearch) lastOfKey(ctx context.Context, shard *stream.Shard, index uint32, key []byte) (*wire.ValueResult, error) {
	if v.stream.Standby && v.layout.HasTails() && shard.Mark() < v.layout.LastTail(index) {
		return nil, retryAfter(wire.CodeShardUnavailable, wire.ReasonShardsMismatch, time.Second,
			"the standby has not copied the records that precede the added shards yet; check that its mirror is running")
	}
	r, found, err := shard.LastOfKey(ctx, key)
	switch {
	case errors.Is(err, context.DeadlineExceeded) && shard.CanIndexKeys():
		return nil, indexingError()
	case err != nil:
		return nil, err
	case !shard.Leads():
		return nil, stream.ErrNotLeader
	case !found:
		return &wire.ValueResult{Shard: index}, nil
	}
	return &wire.ValueResult{Shard: index, Record: &wire.StreamRecord{
		Offset: r.Offset, Payload: r.Payload, Publisher: string(r.Publisher), TimestampMicros: uint64(r.TimeMicros),
		Keyed: true, Key: r.Key, Headers: r.Headers, RecordFields: r.Fields(),
	}}, nil
}

// indexingError ends a search by key that will be fast once the shard has its key index.
func indexingError() *stream.Error {
	return retryAfter(wire.CodeShardUnavailable, wire.ReasonIndexing, time.Second,
		"the search for the key timed out while the broker builds the shard's key index; retry, and check the broker's free disk space and memory if this persists")
}
