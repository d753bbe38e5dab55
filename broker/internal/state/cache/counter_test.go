package cache

import (
	"fmt"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
)

func TestStoredCounterFormat(t *testing.T) {
	f := newFixture()
	f.run(Write{Op: Add, Key: "n", Operand: 2}.Command(f.maxBytes))
	permanent, _ := f.state.Get(shardstate.TableCounters, "n")
	add := Write{Op: AddWithTTL, Key: "n", Operand: 3, TTLMillis: new(uint64(24))}.Command(1 << 16)
	f.run(add)
	expiring, _ := f.state.Get(shardstate.TableCounters, "n")
	indexed, _ := firstExpired(f.state, shardstate.TableCounterExpiry, 0)
	const want = "{0000000000000002 0} 08000000000000000300000000000100000100016e0000000000000019 {0000000000000005 400} 00000000000004006e"
	if got := fmt.Sprintf("%x %x %x %x", permanent, add.Data, expiring, indexed); got != want {
		t.Errorf("got %s", got)
	}
}

func TestCountersMatchModel(t *testing.T) {
	f, random, model := newFixture(), testkit.Rand(t), map[string]wire.CounterEntry{}
	ops := []Op{Add, AddWithTTL, SetCounterTTL, DeleteCounter, opExpireCounters}
	for range 2000 {
		f.now += random.Uint64N(3)
		for name, c := range model {
			if c.ExpiresAtMillis != 0 && c.ExpiresAtMillis <= f.now {
				delete(model, name)
			}
		}
		w := Write{Op: ops[random.IntN(len(ops))], Key: fmt.Sprint(random.IntN(4)), Operand: random.Uint64N(9)}
		var deadline uint64
		if w.Op == AddWithTTL || w.Op == SetCounterTTL && random.IntN(2) == 0 {
			w.TTLMillis = new(1 + random.Uint64N(20))
			deadline = f.now + *w.TTLMillis
		}
		c, exists := model[w.Key]
		var want Result
		switch {
		case w.Op == Add || w.Op == AddWithTTL:
			if c.Key, c.Value = w.Key, c.Value+int64(w.Operand); c.ExpiresAtMillis == 0 {
				c.ExpiresAtMillis = deadline
			}
			model[w.Key], want = c, Result{Applied: true, Sum: c.Value, ExpiresAtMillis: c.ExpiresAtMillis}
		case w.Op == SetCounterTTL && exists:
			c.ExpiresAtMillis = deadline
			model[w.Key], want = c, Result{Applied: true, Sum: c.Value, ExpiresAtMillis: deadline}
		case w.Op == DeleteCounter:
			delete(model, w.Key)
			want = Result{Applied: exists, Sum: c.Value}
		}
		before, predicted := f.state.Memory(), growth(f.state, w.Command(f.maxBytes).Data)
		f.expect(t, w, want)
		if grown := f.state.Memory() - before; grown > predicted {
			t.Fatalf("%+v added %d bytes, but %d were predicted", w, grown, predicted)
		}

		listed, expiring := CounterPage(f.state, "", "", f.now).Counters, 0
		for _, got := range listed {
			if got != model[got.Key] {
				t.Fatalf("after %+v: got %+v, want %+v", w, got, model[got.Key])
			}
		}
		for _, stored := range f.state.From(shardstate.TableCounters, "") {
			expiring += int(min(stored.Version, 1))
		}
		stored, indexed := f.state.Len(shardstate.TableCounters), f.state.Len(shardstate.TableCounterExpiry)
		if len(listed) != len(model) || indexed != expiring || w.Op == opExpireCounters && stored != len(model) {
			t.Fatalf("after %+v: %d counters exist, %d are listed, %d stored, %d expiring and %d indexed", w, len(model), len(listed), stored, expiring, indexed)
		}
	}
}
