package service

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/state/kafkagroups"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

// A Kafka consumer finds an added partition minutes after producers have begun to write to it. Without a committed offset,
// auto.offset.reset=latest then skips those records. The leader of an added shard therefore commits the shard's first
// offset for each group that has an offset on an older shard. The group inherits that offset.
//
// The leader does so within seconds, and in any case before it serves another request for an offset. One command covers
// all groups, so a shard that stores any offset has finished. A shard without offsets cannot tell after a restart whether
// it has, and asks again. inheritWindow ends that, because a group that starts later must keep its own reset policy.
const (
	inheritInterval = 2 * time.Second
	inheritWindow   = time.Hour
)

// additionKey identifies an addition of shards.
type additionKey struct {
	incarnation string
	shards      uint32
}

// inheritance is a broker's progress with the shards of one addition.
type inheritance struct {
	expires time.Time
	turn    chan struct{} // semaphore of capacity 1, which guards the fields below

	groups   []string // the groups of the older shards
	listedAt time.Time
	finished map[uint32]bool
}

// inheritKafkaOffsets gives the Kafka groups of a stream an offset on a recently added shard that this broker leads.
func (s *Service) inheritKafkaOffsets(ctx context.Context, st *stream.Stream, index uint32, shard *stream.Shard) error {
	addition, due := s.recentAddition(st, index, shard)
	if !due {
		return nil
	}
	stored, _ := s.inheritances.LoadOrStore(additionKey{st.Incarnation, addition.To}, &inheritance{
		expires: time.Now().Add(inheritWindow), turn: make(chan struct{}, 1), finished: make(map[uint32]bool),
	})
	h, _ := stored.(*inheritance)
	ctx, cancel := context.WithTimeout(ctx, offsetSearchTimeout)
	defer cancel()
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return NoLeaderError(&stream.Elsewhere{})
	}
	if h.finished[index] {
		return nil
	}
	if time.Since(h.listedAt) >= inheritInterval { // an older list could bring back a deleted group
		groups, err := s.kafkaGroupsBefore(ctx, st, addition)
		if err != nil {
			return err
		}
		h.groups, h.listedAt = groups, time.Now()
	}
	err := kafkagroups.Inherit(ctx, shard, h.groups, s.Capabilities.Enabled(capability.SimpleKafkaGroups))
	h.finished[index] = err == nil
	return err
}

// recentAddition returns the addition that created a shard, and reports whether groups may still inherit offsets on it.
func (s *Service) recentAddition(st *stream.Stream, index uint32, shard *stream.Shard) (wire.ShardAddition, bool) {
	addition, found := st.History.After(index)
	if !found || index < addition.From || shard.Now().Sub(time.UnixMicro(addition.TimeMicros)).Abs() >= inheritWindow {
		return addition, false
	}
	storesOffsets := (st.Durability == stream.Durable || st.Durability == stream.Quorum) && s.Capabilities.Enabled(capability.KafkaOffsets)
	if !storesOffsets || st.Standby { // a mirror copies a standby's offsets
		return addition, false
	}
	state := shard.Tables()
	return addition, !state.Role().Standby && state.Len(shardstate.TableKafkaOffsets) == 0
}

// kafkaGroupsBefore returns the groups that have a position on a shard that is older than the addition.
func (s *Service) kafkaGroupsBefore(ctx context.Context, st *stream.Stream, addition wire.ShardAddition) ([]string, error) {
	older := slices.DeleteFunc(s.kafkaOffsetShards(slices.Values([]*stream.Stream{st}), ""), func(k shardRef) bool {
		return k.index >= addition.From
	})
	var mu sync.Mutex
	groups := make(map[string]bool)
	err := eachShard(older, func(k shardRef) error {
		offsets, err := s.requestKafkaOffsets(ctx, &wire.KafkaOffsetSweep{StreamRef: k.StreamRef, Shard: k.index})
		mu.Lock()
		defer mu.Unlock()
		for _, o := range offsets {
			if o.Offset >= 0 {
				groups[o.Group] = true
			}
		}
		return err
	})
	return slices.Sorted(maps.Keys(groups)), err
}

// inheritAllKafkaOffsets calls inheritKafkaOffsets for the shards that this broker leads, so that a group also inherits
// offsets while its consumers are stopped.
func (s *Service) inheritAllKafkaOffsets(ctx context.Context) {
	for key, stored := range s.inheritances.Range {
		if h, ok := stored.(*inheritance); ok && time.Now().After(h.expires) {
			s.inheritances.Delete(key)
		}
	}
	for _, st := range s.grownStreams() {
		for i, place := range st.Places() {
			if place == nil {
				continue
			}
			if shard, _ := place.Here(); shard != nil && s.inheritKafkaOffsets(ctx, st, uint32(i), shard) != nil {
				break // the next round retries, and a consumer's request reports the error
			}
		}
	}
}

// grownStreams returns the streams with added shards. It visits all streams only if an application supplies the directory.
func (s *Service) grownStreams() []*stream.Stream {
	if directory, ok := s.Directory.(interface {
		Grown(func(*stream.Stream) bool)
	}); ok {
		return slices.Collect(directory.Grown)
	}
	return slices.DeleteFunc(slices.Collect(s.existingStreams), func(st *stream.Stream) bool { return len(st.History) == 0 })
}
