package statemem

import (
	"slices"
	"sync"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/internal/format/shardstate"
)

// Account charges the state of one shard. It is safe for concurrent use.
type Account struct {
	pool  *Pool
	owner Owner
	// AdmitReplicas, if set, returns an error if another replica of the shard cannot meet the demand. It must not
	// block, and must be set before the account is used.
	AdmitReplicas func(Demand) error

	mu      sync.Mutex
	current int64     // memory of the current state
	tables  breakdown // the same by kind
	retired int64     // State.Retired of the current state
	loading int64     // reserved for a state that is being loaded
	pins    []*pin
	pinned  int64 // memory that only the pinned states use
	charged breakdown
	closed  bool

	stream, tenant *tally // nil until the account is used
}

// pin is an earlier state that is still in use.
type pin struct {
	memory, retired int64
	unrelated       bool // the current state was reloaded, so the two share no memory
}

// NewAccount returns an empty account, which needs no Close until it is used.
func (p *Pool) NewAccount(owner Owner) *Account {
	if p == nil {
		return nil
	}
	return &Account{pool: p, owner: owner}
}

// update runs change under the lock, and charges or releases the difference that it makes.
func (a *Account) update(change func()) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	if a.closed {
		a.current, a.tables, a.loading, a.pins = 0, breakdown{}, 0, nil
	}
	if pinned := a.pinnedMemory(); pinned != a.pinned {
		a.pool.pinned.Add(pinned - a.pinned)
		a.pinned = pinned
	}
	next, total := a.tables, int64(0)
	next[kindSnapshots] = a.loading + a.pinned
	for k, n := range next {
		if n -= a.charged[k]; n != 0 {
			a.pool.kinds[k].Add(n)
			total += n
		}
	}
	if a.charged = next; total != 0 {
		a.charge(total)
		a.pool.signalChange()
	}
}

// charge adds n bytes to the budget and to the account's owners. The caller must hold mu.
func (a *Account) charge(n int64) {
	a.attach()
	a.stream.bytes.Add(n)
	a.tenant.bytes.Add(n)
	a.pool.budget.Charge(memory.State, n)
}

// attach finds the tallies of the account's owners. The caller must hold mu.
func (a *Account) attach() {
	switch {
	case a.stream != nil:
	case a.closed: // nothing would release them
		a.stream, a.tenant = new(tally), new(tally)
	default:
		a.stream, a.tenant = a.pool.streams.acquire(a.owner.Stream), a.pool.tenants.acquire(a.owner.Tenant)
	}
}

// pinnedMemory estimates the memory that only pinned states use. It is at most their size, and at most what changes have
// removed since the oldest of them.
func (a *Account) pinnedMemory() int64 {
	var unrelated, sum, removed int64
	for _, p := range a.pins {
		if p.unrelated {
			unrelated += p.memory
		} else {
			sum, removed = sum+p.memory, max(removed, a.retired-p.retired)
		}
	}
	return unrelated + min(sum, removed)
}

// Set charges a state that derives from the previous one. It never fails, because replicas must apply every command.
func (a *Account) Set(s *shardstate.State) {
	a.update(func() { a.current, a.tables, a.retired = s.Memory(), breakdownOf(s), s.Retired() })
}

// Replace charges a state that was loaded, or nil for one that was unloaded. It ends the reservation of ReserveLoad.
func (a *Account) Replace(s *shardstate.State) {
	a.update(func() {
		a.current, a.tables, a.retired, a.loading = s.Memory(), breakdownOf(s), s.Retired(), 0
		for _, p := range a.pins {
			p.unrelated = true
		}
	})
}

// ReserveLoad is a shardstate.Reserver that fails with a *LoadError. The reservation never shrinks, and lasts until
// Replace, CancelLoad or Close.
func (a *Account) ReserveLoad(total int64) (err error) {
	if a == nil {
		return nil
	}
	a.pool.loadMu.Lock()
	defer a.pool.loadMu.Unlock()
	a.update(func() {
		if total > a.loading {
			if err = a.pool.checkLoad(total, a.loading); err == nil {
				a.loading = total
			}
		}
	})
	return err
}

// CancelLoad ends the reservation of ReserveLoad.
func (a *Account) CancelLoad() { a.update(func() { a.loading = 0 }) }

// CheckRetry calls Pool.CheckRetry.
func (a *Account) CheckRetry(last error) error {
	if a == nil {
		return nil
	}
	return a.pool.CheckRetry(last)
}

// CheckLoaded returns a *LoadError if the broker is so far above its limit that the current state should be unloaded.
func (a *Account) CheckLoaded() error {
	if a == nil || a.pool.stored() <= a.pool.limit(unloadPercent) {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current <= smallState {
		return nil
	}
	return a.pool.checkLoad(a.current, a.current)
}

// PinState implements shardstate.Pinner.
func (a *Account) PinState(s *shardstate.State) (unpin func()) {
	if a == nil || s == nil {
		return func() {}
	}
	p := &pin{memory: s.Memory(), retired: s.Retired()}
	a.update(func() { a.pins = append(a.pins, p) })
	return func() {
		a.update(func() { a.pins = slices.DeleteFunc(a.pins, func(other *pin) bool { return other == p }) })
	}
}

// PinsExcess reports whether earlier states use too much of the broker's memory, and some belong to this shard.
func (a *Account) PinsExcess() bool {
	if a == nil || a.pool.pinned.Load() <= a.pool.limit(pinnedPercent) {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.pinned > 0
}

// Close releases everything that the account has charged. Later changes charge nothing.
func (a *Account) Close() {
	a.update(func() {
		if !a.closed && a.stream != nil {
			a.pool.streams.release(a.owner.Stream)
			a.pool.tenants.release(a.owner.Tenant)
		}
		a.closed = true
	})
}
