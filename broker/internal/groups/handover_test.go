package groups

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// shardedGroup is a group on every shard of a stream that gains shards.
type shardedGroup struct {
	t       *testing.T
	routing wire.Routing
	history wire.ShardHistory
	now     uint64
	shards  []*groupShard
	ordered bool
	// published and finished count each key's records. A record's number is its position among them.
	published, finished map[string]int
}

type groupShard struct {
	*fixture
	log     []numberedRecord
	claimed []uint64
	skew    int64  // the error of the leader's wall clock in milliseconds
	started uint64 // when the leader's stopwatch started
}

type numberedRecord struct {
	key    string
	number int
	micros int64
}

func newShardedGroup(t *testing.T, routing wire.Routing, shards uint32) *shardedGroup {
	s := &shardedGroup{t: t, routing: routing, now: 1 << 40, published: map[string]int{}, finished: map[string]int{}}
	s.grow(shards)
	s.history = nil
	return s
}

func (s *shardedGroup) grow(by uint32) {
	from := uint32(len(s.shards))
	a := wire.ShardAddition{From: from, To: from + by, TimeMicros: int64(s.now) * 1000}
	for _, k := range s.shards {
		a.Tails = append(a.Tails, k.tail)
	}
	s.history = append(s.history, a)
	for i := range by {
		k := &groupShard{fixture: newFixture(s.t, 0)}
		k.finalized, k.index, k.routing = true, from+i, s.routing
		k.keyOf = func(offset uint64) string { return k.log[offset].key }
		k.read = func(from, end uint64, maxRecords, maxBytes int) (readResult, error) {
			page, err := k.readLog(from, end, maxRecords, maxBytes)
			for i := range page.records {
				page.records[i].TimeMicros = k.log[page.records[i].Offset].micros
			}
			return page, err
		}
		k.offsetAt = func(micros int64) (uint64, error) {
			i, _ := slices.BinarySearchFunc(k.log, micros, func(r numberedRecord, at int64) int { return int(r.micros - at) })
			return uint64(i), nil
		}
		s.shards = append(s.shards, k)
	}
}

// shard returns a shard with an up-to-date clock and catalog.
func (s *shardedGroup) shard(i int) *groupShard {
	k := s.shards[i]
	k.now, k.history, k.shards = s.now+uint64(k.skew), s.history, uint32(len(s.shards))
	k.stopwatch = stopwatch{id: 1 + k.started, ms: 1 + s.now - k.started}
	return k
}

func (s *shardedGroup) publish(key string, count uint32) {
	k := s.shards[wire.ShardOf([]byte(key), true, count, s.routing)]
	s.published[key]++
	micros := (int64(s.now) + k.skew) * 1000
	if n := len(k.log); n > 0 {
		micros = max(micros, k.log[n-1].micros)
	}
	k.log = append(k.log, numberedRecord{key, s.published[key], micros})
	k.publish(1)
}

func (s *shardedGroup) settings() (settings *wire.GroupSettings) {
	s.shard(0).change(func(g *group) { settings = g.report() })
	return settings
}

func (s *shardedGroup) configure(ordered bool) {
	s.ordered = ordered
	s.shard(0).expect(&wire.GroupConfigure{Mode: wire.GroupApply, Ordered: &ordered}, success)
	for i := range s.shards {
		parent := s.settings()
		s.shard(i).change(func(g *group) { testkit.Must(s.t, g.pull(parent, nil)) })
	}
}

// poll claims records as a request does, and fails if a record is delivered before its key's previous one is finished.
func (s *shardedGroup) poll(i, n int) {
	k, parent := s.shard(i), s.settings()
	k.change(func(g *group) {
		if !g.exists {
			g.create(parent)
		}
	})
	for _, r := range k.pollWith(poll{maxRecords: n, visibilityMS: maxDelayMS}).records {
		if got := k.log[r.Offset]; got.number != s.finished[got.key]+1 {
			s.t.Fatalf("shard %d delivered %+v after record %d of its key; %s routing, history %v", i, got, s.finished[got.key], s.routing, s.history)
		}
		k.claimed = append(k.claimed, r.Offset)
	}
	var a wire.ShardAddition
	var drained bool
	k.change(func(g *group) { a, drained = g.startCheck() })
	for other := 0; drained && other < int(a.From); other++ {
		if other != i {
			s.shard(other).change(func(g *group) { drained = g.report().DrainedShards >= a.To })
		}
	}
	if drained {
		k.change(func(g *group) { g.completeHandover(a) })
	}
}

func (s *shardedGroup) ack(i, n int) {
	k := s.shard(i)
	n = min(n, len(k.claimed))
	k.change(func(g *group) {
		for _, offset := range k.claimed[:n] {
			testkit.Must(s.t, g.ack(offset, 0))
			s.finished[k.log[offset].key]++
		}
	})
	k.claimed = k.claimed[n:]
}

// replay finishes the claims, and seeks every shard to its first record.
func (s *shardedGroup) replay() {
	parent := s.settings()
	for i := range s.shards {
		s.ack(i, maxOpen)
		s.shard(i).change(func(g *group) { testkit.Must(s.t, g.seek(wire.Start{Kind: wire.StartEarliest}, parent)) })
	}
	clear(s.finished)
}

// drain fails unless the group finishes every record.
func (s *shardedGroup) drain() {
	for range 500 {
		done := true
		for key, n := range s.published {
			done = done && s.finished[key] == n
		}
		if s.now += handoverCheckMS; done {
			return
		}
		for i := range s.shards {
			s.poll(i, maxOpen)
			s.ack(i, maxOpen)
		}
	}
	s.t.Fatalf("the group is stuck at %v of %v; %s routing, history %v", s.finished, s.published, s.routing, s.history)
}

func TestOrderedGroupKeepsKeyOrderAcrossAnyAdditionsAndSeeks(t *testing.T) {
	seed := testkit.Seed(t)
	for run := range testkit.Cases[uint64](25, 3000) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, run))
			s := newShardedGroup(t, []wire.Routing{wire.RoutingModulo, wire.RoutingJump}[rng.IntN(2)], 1+rng.Uint32N(3))
			if rng.IntN(2) == 0 {
				s.configure(false)
			}
			orderedAt, pace := rng.IntN(3)*150, rng.IntN(50)
			// The keys' publishers adopt a count at any time within the grace period, and before the next addition.
			counts := slices.Repeat([]uint32{uint32(len(s.shards))}, 12)
			for step := range 400 {
				if s.now++; step == orderedAt {
					s.configure(true)
				}
				switch n, shard := rng.IntN(100), rng.IntN(len(s.shards)); {
				case n < 2:
					counts = slices.Repeat([]uint32{uint32(len(s.shards))}, len(counts))
					s.grow(1 + rng.Uint32N(2))
				case n < 3 && s.ordered && rng.IntN(2) == 0:
					s.replay()
				case n < 4:
					s.now += 2 * handoverMarginMS
				case n < 7:
					s.shards[shard].skew = (rng.Int64N(21) - 10) * []int64{1000, 100_000}[rng.IntN(2)]
				case n < 8: // a new leader
					s.shards[shard].started = s.now
				case n < 15:
					s.now += rng.Uint64N(4000)
				case n < 50:
					key := rng.IntN(len(counts))
					if last := len(s.history) - 1; last >= 0 && (rng.IntN(3) == 0 || s.now >= uint64(s.history[last].TimeMicros/1000)+handoverGraceMS) {
						counts[key] = s.history.Latest()
					}
					s.publish(fmt.Sprint("key", key), counts[key])
				case s.ordered && n < 50+pace:
					s.poll(shard, 1+rng.IntN(5))
					s.ack(rng.IntN(len(s.shards)), rng.IntN(5))
				}
			}
			s.drain()
		})
	}
}

func TestOrderedGroupWaitsForALaggingCatalog(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingModulo, 2)
	s.configure(true)
	s.grow(1)
	k := s.shard(1)
	k.change(func(*group) {})
	for key := range 20 {
		s.publish(fmt.Sprint(key), 3)
	}
	k.history, k.shards = nil, 2 // the shard's new leader has not learned of the addition
	expectOffsets(t, k.poll(100))
	k.stopwatch.ms += handoverMarginMS // the addition is lost permanently
	if got := k.poll(100); len(got) == 0 || len(got) != len(k.log) {
		t.Errorf("got %d of %d records", len(got), len(k.log))
	}
}

func TestOldAdditionsDoNotHoldAReplayUntilTheTail(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingJump, 1)
	s.grow(1)
	s.now += 2 * handoverMarginMS
	for key := range 4 * minFenceSpan {
		s.publish(fmt.Sprint(key), 2)
	}
	s.configure(true)
	s.now += handoverGraceMS
	s.poll(0, minFenceSpan)
	s.ack(0, minFenceSpan)
	s.poll(1, 100)
	if s.poll(1, 100); len(s.shards[1].claimed) != 100 {
		t.Errorf("the added shard delivered %d of %d records", len(s.shards[1].claimed), len(s.shards[1].log))
	}
}

func TestRestoredGroupKeepsKeyOrderAfterAnUndoneAddition(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingModulo, 1)
	s.configure(true)
	s.grow(1)
	for range 2 {
		s.poll(0, 1)
		s.now += 2 * handoverMarginMS
	}

	s.shards, s.history = s.shards[:1], nil // a restore to a time before the addition
	s.shard(0).change(func(g *group) { g.restartHandover(0) })
	for _, count := range []uint32{1, 2} {
		for key := range 20 {
			s.publish(fmt.Sprint(key), count)
		}
		if count == 1 {
			s.grow(1)
		}
	}
	for range 3 {
		s.poll(1, 100)
		s.now += handoverGraceMS
	}
	s.drain()
}

// returningKey is on shards 0, 1, 0 and 1 of one to four shards with modulo routing.
const returningKey = "b/10"

func TestPublishersGetTheWholeGracePeriod(t *testing.T) {
	for name, event := range map[string]func(*shardedGroup){
		"the clock steps": func(s *shardedGroup) { s.shards[0].skew = int64(handoverGraceMS) },
		"the shard is down": func(s *shardedGroup) {
			s.now += 2 * handoverMarginMS
			s.shards[0].started = s.now
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShardedGroup(t, wire.RoutingModulo, 1)
			s.configure(true)
			s.grow(1)
			s.poll(0, 1)
			event(s)
			s.poll(0, 1)
			s.publish(returningKey, 1)
			s.publish(returningKey, 2)
			s.poll(1, 1)
			s.poll(1, 1)
			s.drain()
		})
	}
}

func TestOrderedGroupWaitsForAnAdditionInProgress(t *testing.T) {
	s := newShardedGroup(t, wire.RoutingModulo, 2)
	s.configure(true)
	s.publish(returningKey, 2)
	s.grow(1)
	s.publish(returningKey, 3)
	k := s.shard(0)
	k.history, k.shards, k.pendingShards = nil, 2, 3 // the record arrived before the catalog's change
	expectOffsets(t, k.poll(1))
	s.drain()
}
