package groups

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// modelRecord is the reference state of one record.
type modelRecord struct {
	attempts                       uint32
	until                          uint64
	delivered, claimed, done, dead bool
}

type model struct {
	*fixture
	state map[uint64]*modelRecord
}

func (m model) record(offset uint64) *modelRecord {
	if m.state[offset] == nil {
		m.state[offset] = &modelRecord{}
	}
	return m.state[offset]
}

// checkPoll expects exactly the first n retained records that are neither finished nor held.
func (m model) checkPoll(n int) {
	var want, dead []uint64
	for _, offset := range m.records {
		switch r := m.record(offset); {
		case offset < m.oldest || r.done || r.until > m.now:
		case r.attempts >= legacyAttempts:
			r.done, r.dead = true, true
		case len(want) < n:
			*r = modelRecord{attempts: r.attempts + 1, until: m.now + testVisibility, delivered: true, claimed: true}
			want = append(want, offset)
		}
		if m.record(offset).dead {
			dead = append(dead, offset)
		}
	}
	got := m.poll(n)
	expectOffsets(m.t, got, want...)
	for _, r := range got {
		if r.Attempts != m.record(r.Offset).attempts {
			m.t.Fatalf("got %+v, want %+v", r, m.record(r.Offset))
		}
	}
	m.expectResponse(&wire.GroupDeadLetters{}, &wire.GroupDeadLetterList{Offsets: dead})
}

func (m model) checkSettle(rng *rand.Rand, offset uint64) {
	r, ms := m.record(offset), rng.Uint64N(3)*testVisibility
	switch action := rng.IntN(4); {
	case offset < m.oldest:
	case !r.delivered:
		m.expect(&wire.GroupAck{Offset: offset}, staleRetry)
	case action == 0:
		m.expect(&wire.GroupAck{Offset: offset}, success)
		r.done = true
	case action == 1:
		m.expect(&wire.GroupNack{Offset: offset, DelayMS: ms}, success)
		r.claimed, r.until = false, m.now+ms
	case r.dead:
		m.expect(&wire.GroupRedrive{Offset: offset}, success)
		*r = modelRecord{delivered: true}
	case r.claimed && !r.done && r.until > m.now:
		m.expect(&wire.GroupExtend{Offset: offset, Attempts: r.attempts + 1, ExtendMS: 1}, staleFatal)
		m.expect(&wire.GroupExtend{Offset: offset, Attempts: r.attempts, ExtendMS: ms + 1}, success)
		r.until = m.now + ms + 1
	default:
		m.expect(&wire.GroupExtend{Offset: offset, Attempts: r.attempts, ExtendMS: 1}, staleFatal)
	}
}

func TestGroupMatchesModel(t *testing.T) {
	seed := testkit.Seed(t)
	for run := range testkit.Cases[uint64](50, 5000) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			rng, m := rand.New(rand.NewPCG(seed, run)), model{newFixture(t, 1), map[uint64]*modelRecord{}}
			for range 500 {
				recent := m.records[len(m.records)-1-rng.IntN(min(len(m.records), 40))]
				switch n := rng.IntN(100); {
				case n < 1:
					m.oldest = max(m.oldest, recent)
				case n < 4:
					m.tail += 1 << rng.IntN(40)
				case n < 14:
					m.publish(rng.IntN(8))
				case n < 30:
					m.now += rng.Uint64N(2 * testVisibility)
				case n < 55:
					m.checkPoll(1 + rng.IntN(12))
				default:
					m.checkSettle(rng, recent)
				}
			}
			m.now += 3 * testVisibility
			m.checkPoll(maxOpen)
		})
	}
}
