package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// update changes a stream's settings. Shard count and retention change in place; any
// other change of a durable stream closes its shards and opens them anew, so that
// its readers resume. A memory stream would lose its records, and refuses that.
func (s *streams) update(ctx context.Context, n catalog.Name, change catalog.Change) (*served, error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	if s.closed {
		return nil, errClosing
	}
	have, err := s.lookup(n)
	if err != nil {
		return nil, err
	}
	if err := checkChange(&have.entry.Spec, change); err != nil {
		return nil, err
	}
	e, err := s.catalog.Update(n, change)
	if err != nil {
		return nil, err
	}
	switch {
	case e.Spec == have.entry.Spec && have.stream != nil:
		if e.Owner != have.entry.Owner {
			next := *have
			next.entry = e
			s.publish(n, &next)
			have = &next
		}
		return have, nil
	case appliesInPlace(have.entry.Spec, e.Spec) && have.stream != nil:
		return s.grow(have, &e)
	}
	return s.reopen(ctx, have, &e)
}

// checkChange refuses what a memory stream would lose its records by, and what a stream that refuses new records when it
// is full would suddenly be full by.
func checkChange(spec *catalog.StreamSpec, c catalog.Change) error {
	if spec.Durability == catalog.Memory {
		if !changesSettings(spec, c) {
			return nil
		}
		return &catalog.InvalidError{
			Name: spec.Name, Err: errors.New("only the shard count of a memory stream can be changed; delete and recreate the stream to change other settings"),
		}
	}
	keep := spec.Retention
	if c.Retention != nil {
		keep = *c.Retention
	}
	if c.Shards != nil && *c.Shards > spec.Shards && keep.OnFull == catalog.RejectNew &&
		perShard(keep.MaxBytes, *c.Shards) < perShard(spec.Retention.MaxBytes, spec.Shards) {
		return &catalog.InvalidError{
			Name: spec.Name, Err: fmt.Errorf("%d shards would each have less capacity than the current %d and could reject new records: "+
				"increase the retention size along with the shard count",
				*c.Shards, spec.Shards),
		}
	}
	return nil
}

// changesSettings says whether a change is one of more than the number of shards.
func changesSettings(spec *catalog.StreamSpec, c catalog.Change) bool {
	return c.Retention != nil && *c.Retention != spec.Retention ||
		c.Queue != nil && *c.Queue != spec.Queue ||
		c.TailBytes != nil && *c.TailBytes != spec.TailBytes ||
		c.Fsync != nil && *c.Fsync != spec.Fsync
}

// grow adds the shards that a stream does not have yet, and applies changed retention limits
// to the existing ones. The caller holds changing.
func (s *streams) grow(have *served, e *catalog.Entry) (*served, error) {
	next := *have
	next.entry, next.shards = *e, slices.Clone(have.shards)
	places := slices.Clone(have.stream.Places())
	for i := len(places); i < int(e.Spec.Shards); i++ {
		k, err := s.opener.openShard(e, i, true)
		if err != nil {
			_ = closeShards(context.Background(), next.shards[len(have.shards):], stream.EndShutdown) // nothing is in them
			return nil, fmt.Errorf("broker: stream %s: open shard %d: %w", e.Spec.Name, i, err)
		}
		places = append(places, k.Shard)
		next.shards = append(next.shards, k)
	}
	if e.Spec.Retention != have.entry.Spec.Retention { // adding shards alone removes no records
		for i := range have.shards {
			have.shards[i].retain(&e.Spec)
		}
	}
	next.stream = stream.NewStream(have.stream.Name, e.Incarnation, have.stream.Durability, have.stream.Routing, places)
	s.publish(e.Spec.Name, &next)
	return &next, nil
}

// reopen closes a stream's shards and opens them with its new settings. The caller
// holds changing.
func (s *streams) reopen(ctx context.Context, have *served, e *catalog.Entry) (*served, error) {
	away := unavailable(e, nil, &stream.Error{
		Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: "not_ready", Message: "the stream's settings are being changed",
	})
	away.before = have.counted()
	s.publish(e.Spec.Name, away)
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), reopenWait)
	defer cancel()
	if err := closeShards(wait, have.toClose(), stream.EndShutdown); err != nil {
		s.log.Warn("failed to close stream for a settings change", slog.String("stream", e.Spec.Name.String()), slog.Any("error", err))
	}
	v := s.opener.open(e, false)
	v.before = have.counted() // what was under way included
	s.publish(e.Spec.Name, v)
	if v.stream == nil {
		return nil, v.refusal
	}
	return v, nil
}
