package memory

import (
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"felix.dev/felix/internal/base/heap"
)

func TestStoredDataLeavesMemoryForClients(t *testing.T) {
	b := New(1000, nil)
	if err := b.Reserve(State, 400); err != nil {
		t.Fatal(err)
	}
	for _, p := range []Purpose{State, Retained} {
		refusal, ok := errors.AsType[*Error](b.Admit(p, 1))
		if !ok || refusal.Purpose != p || b.Refusals(p) != 1 {
			t.Errorf("%s beyond the limit of stored data: %v, %d refusals", p, refusal, b.Refusals(p))
		}
	}
	b.Charge(State, 5000) // recovery loads more than the budget
	for _, p := range []Purpose{Shards, Connections, Subscriptions, Ingress, Egress} {
		if err := b.Reserve(p, 50); err != nil {
			t.Errorf("guaranteed share: %v", err)
		}
		if b.Reserve(p, 1) == nil || b.Used(p) != 50 {
			t.Errorf("%s exceeded its guaranteed share: %d bytes", p, b.Used(p))
		}
	}
	if err := b.Admit(State, 0); err != nil {
		t.Errorf("a change that adds nothing: %v", err)
	}
}

func TestReclaimsRingsLastAndOnlyAsNeeded(t *testing.T) {
	b := New(3200, nil)
	var removals []func()
	for _, p := range []Purpose{Rings, Shapes} {
		b.Charge(p, 1600)
		removals = append(removals, b.Register(p, func(n int64) { b.Release(p, min(n, b.Used(p))) }))
	}
	if err := b.Reserve(State, 500); err != nil || b.Used(Shapes) != 1000 || b.Used(Rings) != 1600 {
		t.Fatalf("usage %v, error %v", b.Usage(), err)
	}
	if b.Charge(Ingress, 1500); b.Used(Shapes) != 0 || b.Used(Rings) != 1100 {
		t.Fatalf("usage %v", b.Usage())
	}
	removals[0]()
	if b.Charge(Ingress, 500); b.Used(Rings) != 1100 {
		t.Fatalf("a removed reclaimer ran: usage %v", b.Usage())
	}
}

func TestRingsMakeRoomForHeapFragmentation(t *testing.T) {
	defer heap.Fragmentation.Store(0)
	for _, c := range []struct{ fragmented, wantRings int64 }{{200, 1200}, {1000, 300}, {5000, 0}} {
		heap.Fragmentation.Store(c.fragmented)
		b := New(3200, nil)
		b.Register(Rings, func(n int64) { b.Release(Rings, min(n, b.Used(Rings))) })
		b.Charge(Rings, 1200)
		b.Charge(State, 2000)
		if got := b.Used(Rings); got != c.wantRings {
			t.Errorf("rings with %d fragmented bytes: got %d bytes, want %d", c.fragmented, got, c.wantRings)
		}
		if b.Exhausted() {
			t.Errorf("Exhausted with %d fragmented bytes: got true, want false", c.fragmented)
		}
	}
}

func TestFailedReclaimIsNotRepeatedForEveryCharge(t *testing.T) {
	b, passes := New(3200, nil), 0
	b.Register(Rings, func(int64) { passes++ })
	b.Charge(State, 4000)
	for range 250 {
		b.Charge(Rings, 1)
	}
	if passes /= int(numTiers) + 1; passes != 3 {
		t.Fatalf("%d passes, want one at first and one per 100 bytes", passes)
	}
}

func TestConcurrentReservationsStayWithinLimit(t *testing.T) {
	b := New(1000, nil)
	var granted atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 100 {
				if b.Reserve(State, 10) == nil {
					granted.Add(10)
				}
			}
		})
	}
	wg.Wait()
	if n := granted.Load(); n == 0 || n > 400 || n != b.Used(State) {
		t.Fatalf("granted %d, charged %d", n, b.Used(State))
	}
}

func TestAccountCoversItsSize(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, step := range []int64{0, 1, 100} {
		b := New(1<<30, nil)
		a := b.Account(Ingress, step)
		for range 1000 {
			a.Add(max(r.Int64N(301)-150, -a.Used()))
			if extra := b.Used(Ingress) - a.Used(); extra < 0 || extra > 2*step {
				t.Fatalf("step %d: size %d, charged %d", step, a.Used(), b.Used(Ingress))
			}
		}
		if a.Clear(); b.Used(Ingress) != 0 {
			t.Fatalf("step %d: %d bytes remain", step, b.Used(Ingress))
		}
	}
}

func TestNilBudgetIsUnlimited(t *testing.T) {
	var b *Budget
	a := b.Account(State, 0)
	a.Add(1 << 60)
	b.Register(Rings, nil)()
	if err := errors.Join(b.Admit(State, 1<<60), b.Reserve(State, 1<<60)); err != nil || b.Scale(7, 8) != 7 || b.Usage() != (Usage{}) {
		t.Fatalf("usage %v, error %v", b.Usage(), err)
	}
}

func TestSmallestLimitApplies(t *testing.T) {
	for _, c := range []struct {
		host, cgroup, goLimit int64
		want                  Limit
	}{
		{8000, 0, math.MaxInt64, Limit{8000, FromHost}},
		{0, 0, math.MaxInt64, Limit{assumedHostBytes, FromHost}},
		{8000, 9000, math.MaxInt64, Limit{8000, FromHost}},
		{8000, 1000, math.MaxInt64, Limit{1000, FromCgroup}},
		{8000, 1000, 850, Limit{1000, FromCgroup}},
		{8000, 1000, 2000, Limit{1000, FromCgroup}},
		{8000, 1000, 425, Limit{500, FromGo}},
	} {
		if got := smallest(c.host, c.cgroup, c.goLimit); got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestLoadedStateLeavesClientsTheirShareWhileMemoryLasts(t *testing.T) {
	for state, want := range map[int64]int64{400: 250, 900: 250, 1000: 150, 1200: 50} {
		b := New(1000, nil)
		b.Charge(State, state)
		if err := b.Reserve(Connections, want); err != nil || b.Reserve(Connections, 1) == nil {
			t.Errorf("state %d: the limit is %d, want %d", state, b.LimitFor(Connections), want)
		}
		if err := b.ReserveEstablished(Connections, 100); err != nil || b.ReserveEstablished(Connections, 1) == nil {
			t.Errorf("state %d: established connections must get exactly 100 more bytes: %v", state, err)
		}
	}
}
