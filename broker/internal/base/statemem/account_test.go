package statemem

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/internal/format/shardstate"
)

const valueBytes = 64 << 10

var entryBytes = shardstate.EntryMemory(1, valueBytes)

func newPool() (*Pool, *memory.Budget) {
	budget := memory.New(10<<20, nil)
	return NewPool(budget, "n1"), budget
}

func change(key int) shardstate.Change {
	return shardstate.Change{Key: strconv.Itoa(key), Entry: shardstate.Entry{Value: make([]byte, valueBytes)}}
}

func put(key int) shardstate.Command {
	return shardstate.Command{Machine: shardstate.MachineLoad, Data: shardstate.AppendChanges(nil, change(key))}
}

// withKeys returns s with new values for the keys below n.
func withKeys(s *shardstate.State, n int) *shardstate.State {
	b := s.Begin()
	for key := range n {
		b.Load(change(key))
	}
	return b.Finish()
}

func TestCommandsInFlightStayWithinLimit(t *testing.T) {
	p, budget := newPool()
	var admitted atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			a := p.NewAccount(Owner{})
			for key := range 20 {
				n, _ := a.Admit(put(key), nil)
				admitted.Add(n)
			}
		})
	}
	wg.Wait()
	if n := admitted.Load(); n > budget.StoredLimit() || n < budget.StoredLimit()/2 {
		t.Fatalf("admitted %d bytes with a limit of %d", n, budget.StoredLimit())
	}
}

func TestOnlyGrowthIsRefused(t *testing.T) {
	p, budget := newPool()
	full, s := p.NewAccount(Owner{}), withKeys(nil, 80)
	full.Set(s)
	if n, err := full.Admit(put(0), s); n != 0 || err != nil || budget.Refusals(memory.State) != 0 {
		t.Fatalf("overwrite: reserved %d: %v", n, err)
	}
	_, err := full.Admit(put(80), s)
	if e, ok := errors.AsType[*FullError](err); !ok || e.Node != "n1" || e.Used != s.Memory() {
		t.Fatalf("new key: %v", err)
	}
	full.Close()
	full.Set(s)

	a, errReplica := p.NewAccount(Owner{}), errors.New("a follower is full")
	a.AdmitReplicas = func(Demand) error { return errReplica }
	if _, err := a.Admit(put(0), s); err != nil {
		t.Fatalf("overwrite with a full follower: %v", err)
	}
	if _, err := a.Admit(put(80), s); !errors.Is(err, errReplica) || budget.Used(memory.State) != 0 {
		t.Fatalf("new key with a full follower: %v; %d bytes remain charged", err, budget.Used(memory.State))
	}
}

func TestPinnedStateIsChargedForWhatChanged(t *testing.T) {
	p, budget := newPool()
	a, old := p.NewAccount(Owner{}), withKeys(nil, 40)
	a.Set(old)
	unpin := a.PinState(old)
	expect := func(when string, entries int64, excess bool) {
		t.Helper()
		if got := budget.Used(memory.State) / entryBytes; got != entries || a.PinsExcess() != excess {
			t.Fatalf("%s: charged for %d entries, want %d; excess: %t", when, got, entries, a.PinsExcess())
		}
	}
	expect("unchanged", 40, false)
	s := withKeys(old, 10)
	a.Set(s)
	expect("partly overwritten", 50, false)
	for range 5 {
		s = withKeys(s, 40)
	}
	a.Set(s)
	expect("overwritten repeatedly", 80, true)
	a.Replace(nil)
	expect("unloaded", 40, true)
	unpin()
	unpin()
	expect("unpinned", 0, false)
}

func TestLoadsShareOneLimit(t *testing.T) {
	p, budget := newPool()
	a, b := p.NewAccount(Owner{}), p.NewAccount(Owner{})
	if err := a.ReserveLoad(p.limit(loadPercent)); err != nil {
		t.Fatal(err)
	}
	refusal := b.ReserveLoad(smallState + 1)
	if !NotLoaded(refusal) || !NotLoaded(p.CheckRetry(refusal)) {
		t.Fatalf("a large state: %v", refusal)
	}
	if err := b.ReserveLoad(smallState); err != nil {
		t.Fatalf("a small state: %v", err)
	}
	b.CancelLoad()
	a.Replace(withKeys(nil, 1))
	if err := p.CheckRetry(refusal); err != nil || budget.Used(memory.State) != entryBytes {
		t.Fatalf("%d bytes are charged: %v", budget.Used(memory.State), err)
	}
}
