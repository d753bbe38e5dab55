package cache

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/format/shardstate"
)

type fixture struct {
	state    *shardstate.State
	log      []string
	now      uint64
	maxBytes int64
}

func newFixture() *fixture { return &fixture{now: 1000, maxBytes: 1 << 20} }

func (f *fixture) run(c shardstate.Command) shardstate.Outcome {
	batch := f.state.Begin()
	out := batch.Run(c, shardstate.Input{Next: uint64(len(f.log)), TimeMicros: int64(f.now) * 1000})
	for _, record := range out.Records.All() {
		f.log = append(f.log, string(record))
	}
	f.state = batch.Finish()
	return out
}

func (f *fixture) expect(t *testing.T, w Write, want Result) {
	t.Helper()
	out := f.run(w.Command(f.maxBytes))
	if diff := cmp.Diff(want, out.Result); diff != "" {
		t.Fatalf("%+v: %v (-want +got)\n%s", w, out.Err, diff)
	}
}

func (f *fixture) expectRejection(t *testing.T, w Write, reason string) {
	t.Helper()
	before := f.state.Sum()
	out := f.run(w.Command(f.maxBytes))
	if e, ok := errors.AsType[*stream.Error](out.Err); !ok || e.Reason != reason || out.Records.Count > 0 || f.state.Sum() != before {
		t.Fatalf("%+v: got %+v, want %s and no effect", w, out, reason)
	}
}

func applied(version uint64) Result { return Result{Applied: true, Version: &version} }

func TestStoredFormat(t *testing.T) {
	f := newFixture()
	put := Write{Op: PutIfAbsent, Key: "k", Value: []byte("v"), TTLMillis: new(uint64(24)), Operand: 5}.Command(1 << 16)
	f.run(put)
	stored, _ := f.state.Get(shardstate.TableCache, "k")
	indexed, _ := firstExpired(f.state, shardstate.TableCacheExpiry, 0)
	f.run(Write{Op: Delete, Key: "k"}.Command(0))
	const want = "02000000000000000500000000000100000100016b000000000000001976 000000000000040076 00000000000004006b " +
		"[0100016b000000000000040076 0200016b0000000000000000]"
	if got := fmt.Sprintf("%x %x %x %x", put.Data, stored.Value, indexed, f.log); got != want {
		t.Errorf("got %s", got)
	}
}

func TestConditions(t *testing.T) {
	f := newFixture()
	for _, op := range []Op{PutIfVersion, DeleteIfVersion, Delete} {
		f.expect(t, Write{Op: op, Key: "k"}, Result{})
	}
	f.expect(t, Write{Op: PutIfAbsent, Key: "k"}, applied(0))
	f.expect(t, Write{Op: PutIfVersion, Key: "k"}, applied(1))
	for _, op := range []Op{PutIfVersion, DeleteIfVersion, PutIfAbsent} {
		f.expect(t, Write{Op: op, Key: "k"}, Result{Version: new(uint64(1))})
	}
	f.expect(t, Write{Op: DeleteIfVersion, Key: "k", Operand: 1}, Result{Applied: true, Removed: []byte{}})
	f.expect(t, Write{Op: PutIfAbsent, Key: "k"}, applied(3))
}

func TestExpiry(t *testing.T) {
	f := newFixture()
	for i, key := range []string{"expires", "persisted", "retaken"} {
		f.expect(t, Write{Op: Put, Key: key, TTLMillis: new(uint64(10))}, applied(uint64(i)))
	}
	f.expect(t, Write{Op: Put, Key: "persisted"}, applied(3))
	f.expect(t, Write{Op: Put, Key: "distant", TTLMillis: new(uint64(math.MaxUint64))}, applied(4))
	f.now += 10
	_, before := Get(f.state, "expires", f.now-1)
	if _, at := Get(f.state, "expires", f.now); !before || at {
		t.Errorf("found before the deadline: %t, at the deadline: %t", before, at)
	}
	f.expect(t, Write{Op: PutIfVersion, Key: "retaken", Operand: 2}, Result{})
	f.expect(t, Write{Op: PutIfAbsent, Key: "retaken"}, applied(5))
	f.expect(t, Write{Op: opExpire}, Result{})
	deleted := string(wire.AppendCacheChange(nil, wire.CacheChange{Deleted: true, Key: []byte("expires")}))
	if keys, _ := Usage(f.state); keys != 3 || !cmp.Equal(f.log[6:], []string{deleted}) {
		t.Errorf("%d keys remain after the changes %q", keys, f.log[6:])
	}
}

func TestFullCacheAcceptsWritesThatDoNotGrowIt(t *testing.T) {
	f := newFixture()
	f.expect(t, Write{Op: Put, Key: "k", Value: []byte("aa")}, applied(0))
	f.maxBytes = 1
	f.expectRejection(t, Write{Op: Put, Key: "k", Value: []byte("aaa")}, wire.ReasonCacheFull)
	f.expectRejection(t, Write{Op: Add, Key: "k"}, wire.ReasonCacheFull)
	f.expect(t, Write{Op: Put, Key: "k", Value: []byte("bb")}, applied(1))
	f.expect(t, Write{Op: Delete, Key: "k"}, Result{Applied: true, Removed: []byte("bb")})
}

func TestCounterOverflow(t *testing.T) {
	f := newFixture()
	for _, limit := range []int64{math.MaxInt64, math.MinInt64} {
		key := fmt.Sprint(limit)
		f.expect(t, Write{Op: Add, Key: key, Operand: uint64(limit)}, Result{Applied: true, Sum: limit})
		f.expectRejection(t, Write{Op: Add, Key: key, Operand: uint64(limit / math.MaxInt64)}, wire.ReasonCounterOverflow)
	}
}

func FuzzCommand(f *testing.F) {
	for op := Put; op <= opExpireCounters; op++ {
		f.Add(Write{Op: op, Key: "k", TTLMillis: new(uint64)}.Command(1 << 10).Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		x := newFixture()
		x.run(Write{Op: Put, Key: "k", TTLMillis: new(uint64(1))}.Command(x.maxBytes))
		x.run(shardstate.Command{Machine: machine, Appends: true, Data: data})
		expiring := 0
		for e := range matchingEntries(x.state, wire.CacheFilter{}, wire.CacheCursor{}) {
			expiring += int(min(e.ExpiresAtMillis, 1))
		}
		if indexed := x.state.Len(shardstate.TableCacheExpiry); indexed != expiring {
			t.Errorf("%d keys expire, but %d are indexed", expiring, indexed)
		}
	})
}
