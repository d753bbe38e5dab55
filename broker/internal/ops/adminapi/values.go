package adminapi

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/compaction"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/base/sleep"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/rules/shardplan"
)

const (
	methodValues = "shard.values.v1"
	// valuesPageTime is the time after which a search returns its partial result.
	valuesPageTime = shardCallTimeout / 8
	// valuesRetryTime outlasts an election.
	valuesRetryTime = 10 * time.Second
	// These limit each read of a search.
	valuesReadRecords, valuesReadBytes = 1024, 256 << 10
)

// FindValues implements cleaner.ValueFinder.
func (a Streams) FindValues(ctx context.Context, e *catalog.Entry, shard uint32, keys [][]byte, visit func(compaction.Value)) error {
	for resp, err := range a.valuePages(ctx, e, valuesRequest{logRequest: logRequest{Shard: shard}, Keys: keys}) {
		if err != nil {
			return err
		}
		for _, v := range resp.Values {
			if v.Key < 0 || v.Key >= len(keys) {
				return errors.New("the response has a key that was not requested")
			}
			visit(v)
		}
	}
	return nil
}

// SurveyValues implements cleaner.ValueFinder.
func (a Streams) SurveyValues(ctx context.Context, e *catalog.Entry, shard uint32, s *compaction.Survey) error {
	if s.Facts.Mixed() {
		return nil
	}
	for resp, err := range a.valuePages(ctx, e, valuesRequest{logRequest: logRequest{Shard: shard, Offset: s.Next}, Survey: new(hashLayoutOf(e))}) {
		if err != nil {
			return err
		}
		if resp.End < s.Next {
			s.Next = 0
			return errors.New("the shard has lost records since the last search")
		}
		if s.Next, s.Facts = min(resp.Next, resp.End), s.Facts|resp.Facts; s.Facts.Mixed() {
			break
		}
	}
	return nil
}

// valuePages yields the responses to a search. It occupies the shard's broker for at most half of the time.
func (a Streams) valuePages(ctx context.Context, e *catalog.Entry, req valuesRequest) iter.Seq2[valuesResponse, error] {
	req.Name, req.Incarnation = admin.SpecOf(e.Spec).Name, e.Incarnation
	return func(yield func(valuesResponse, error) bool) {
		for a.Peers == nil || !a.Peers.Cluster.State().ShardLost(e, req.Shard) {
			start := time.Now()
			resp, err := callShardOnce(ctx, a, methodValues, req)
			if err != nil && req.Until != 0 { // a failure would waste the earlier pages
				retrying, cancel := context.WithTimeout(ctx, valuesRetryTime)
				resp, err = callShard(retrying, a, methodValues, req)
				cancel()
			}
			if err == nil {
				err = sleep.For(ctx, time.Since(start))
			}
			if !yield(resp, err) || err != nil || resp.Next >= resp.End {
				return
			}
			req.Offset, req.Until = resp.Next, resp.End
		}
		// A lost shard can return with its values, so their tombstones must stay.
		yield(valuesResponse{}, stream.LostShardError())
	}
}

// valuesRequest searches the offsets [Offset, Until). Until is 0 in the first request.
type valuesRequest struct {
	logRequest

	Keys  [][]byte `json:"keys"`
	Until uint64   `json:"until,omitempty"`
	// Survey requests Facts instead of the values of keys.
	Survey *hashLayout `json:"survey,omitempty"`
}

type valuesResponse struct {
	Values []compaction.Value  `json:"values,omitempty"`
	Next   uint64              `json:"next"`
	End    uint64              `json:"end"`
	Facts  shardplan.Placement `json:"facts,omitempty"`
}

func (req valuesRequest) target() *logRequest { return &req.logRequest }

// serve returns each key's first value with a producer time, and its first without. Later ones cannot rank lower.
// A superseded value counts until compaction removes it, because a replay can end before its successor.
func (req valuesRequest) serve(ctx context.Context, s *stream.Shard) (resp valuesResponse, err error) {
	if resp.Next, resp.End = req.Offset, req.Until; resp.End == 0 {
		if resp.End, err = endOfPendingWrites(ctx, s); err != nil {
			return resp, err
		}
	}
	indexes, seen := make(map[string]int, len(req.Keys)), map[compaction.Value]bool{}
	for i, key := range req.Keys {
		indexes[string(key)] = i
	}
	o := stream.ReadOptions{End: resp.End, MaxRecords: valuesReadRecords, MaxBytes: valuesReadBytes}
	if filter, err := wire.NewKeyFilter(req.Keys, nil); err == nil { // few enough for the key index
		o.Keys = filter
	}
	for start := time.Now(); resp.Next < resp.End && time.Since(start) < valuesPageTime; {
		var records []stream.Record
		o.From = resp.Next
		if records, resp.Next, err = s.ReadRetained(ctx, o); err != nil {
			return resp, err
		}
		if req.Survey != nil {
			resp.Facts |= req.Survey.explain(req.Shard, slices.DeleteFunc(records, func(r stream.Record) bool { return r.Null }))
			continue
		}
		for i := range records {
			r := &records[i]
			index, wanted := indexes[string(r.Key)]
			if v := (compaction.Value{Key: index, HasProducerTime: r.HasProducerTime}); wanted && r.Keyed && !r.Null && !seen[v] {
				seen[v] = true
				v.Offset, v.TimeMicros = r.Offset, r.TimeMicros
				resp.Values = append(resp.Values, v)
			}
		}
	}
	return resp, nil
}

// endOfPendingWrites returns the offset that follows every write that already has an append time.
func endOfPendingWrites(ctx context.Context, s *stream.Shard) (uint64, error) {
	result, err := s.Execute(ctx, shardstate.BarrierCommand())
	if err != nil {
		return 0, err
	}
	end, _ := result.(uint64)
	return end, s.ConfirmMark(ctx)
}
