package shardstate

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // sync.Pool keeps its contents for one more collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func putAll(s *State, order []int, value []byte) *State {
	b := s.Begin()
	for i, n := range order {
		if i%64 == 0 {
			b = b.Finish().Begin()
		}
		b.Load(Change{Table: TableCache, Key: fmt.Sprintf("key-%09d", n), Entry: Entry{Value: value}})
	}
	return b.Finish()
}

// The test is not parallel, because it measures the heap of the whole process.
func TestMemoryMatchesHeap(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	for _, c := range []struct{ keys, valueBytes int }{{20_000, 8}, {20_000, 108}, {4000, 1032}, {100, 33 << 10}, {4, 1<<20 + 8}} {
		random := rand.New(rand.NewPCG(1, 2)).Perm(c.keys)
		ascending, descending := make([]int, c.keys), make([]int, c.keys)
		for i := range ascending {
			ascending[i], descending[i] = i, c.keys-i
		}
		value := make([]byte, c.valueBytes)
		for name, order := range map[string][]int{"ascending": ascending, "descending": descending, "random": random} {
			before := liveHeap()
			s := putAll(nil, order, value)
			heap := liveHeap() - before
			ratio := float64(heap) / float64(s.Memory())
			t.Logf("%d keys of %d bytes, %s: heap is %.2f of Memory and %.2f of Size", c.keys, c.valueBytes, name, ratio, float64(heap)/float64(s.Size()))
			limit := 1.05
			if name == "descending" { // each leaf retains the array of the larger node from which it was split
				limit = 1.35
			}
			if ratio < 0.75 || ratio > limit {
				t.Errorf("%d keys of %d bytes, %s: the heap grew by %d bytes, and Memory is %d", c.keys, c.valueBytes, name, heap, s.Memory())
			}
			runtime.KeepAlive(order)
			runtime.KeepAlive(value)
		}
	}
}

func TestChangesGrowthPredictsMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	s := new(State)
	for range 500 {
		changes := make([]Change, 1+r.IntN(8))
		for i := range changes {
			changes[i] = Change{Table: Table(r.IntN(2)), Key: fmt.Sprint(r.IntN(6)), Entry: Entry{Value: make([]byte, r.IntN(300))}, Deleted: r.IntN(3) == 0}
		}
		b := s.Begin()
		for _, c := range changes {
			b.Load(c)
		}
		grown := b.Memory() - s.Memory()
		if exact, bound := s.ChangesGrowth(changes), (*State)(nil).ChangesGrowth(changes); exact != grown || bound < grown {
			t.Fatalf("the state grew by %d; predicted %d, at most %d", grown, exact, bound)
		}
		s = b.Finish()
	}
}

func TestLoadSnapshotStopsAtRefusedPage(t *testing.T) {
	s := putAll(nil, rand.New(rand.NewPCG(5, 6)).Perm(64), make([]byte, 64<<10))
	var file bytes.Buffer
	if err := (Snapshot{State: s}).Encode(&file); err != nil {
		t.Fatal(err)
	}
	errFull, reserved := errors.New("full"), int64(0)
	upTo := func(limit int64) Reserver {
		return func(total int64) error {
			if reserved = total; total > limit {
				return errFull
			}
			return nil
		}
	}
	if got, err := LoadSnapshot(bytes.NewReader(file.Bytes()), upTo(s.Memory())); err != nil || got.State.Memory() != s.Memory() || reserved != s.Memory() {
		t.Fatalf("loaded %d of %d bytes and reserved %d: %v", got.State.Memory(), s.Memory(), reserved, err)
	}
	r := bytes.NewReader(file.Bytes())
	if got, err := LoadSnapshot(r, upTo(s.Memory()/3)); !errors.Is(err, errFull) || got.State != nil || r.Len() < file.Len()/3 {
		t.Fatalf("%d of %d bytes are unread: %v", r.Len(), file.Len(), err)
	}
}
