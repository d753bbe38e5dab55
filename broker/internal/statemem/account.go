package statemem

import (
	"errors"
	"slices"
	"sync"

	"felix.dev/felix/broker/internal/memory"
	"felix.dev/felix/internal/shardstate"
)

// Account charges the state of one shard. It is safe for concurrent use.
type Account struct {
	pool *Pool
	// AdmitReplicas, if set, returns an error if another replica of the shard cannot store need more bytes. It must not
	// block, and must be set before the account is used.
	AdmitReplicas func(need int64) error

	mu      sync.Mutex
	current int64 // memory of the current state
	retired int64 // State.Retired of the current state
	loading int64 // reserved for a state that is being loaded
	pins    []*pin
	pinned  int64 // memory that only the pinned states use
	charged int64
	closed  bool
}

// pin is an earlier state that is still in use.
type pin struct {
	memory, retired int64
	unrelated       bool // the current state was reloaded, so the two share no memory
}

// NewAccount returns an empty account, which needs no Close until it is used.
func (p *Pool) NewAccount() *Account {
	if p == nil {
		return nil
	}
	return &Account{pool: p}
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
		a.current, a.loading, a.pins = 0, 0, nil
	}
	if pinned := a.pinnedMemory(); pinned != a.pinned {
		a.pool.pinned.Add(pinned - a.pinned)
		a.pinned = pinned
	}
	if total := a.current + a.loading + a.pinned; total != a.charged {
		a.pool.budget.Charge(memory.State, total-a.charged)
		a.charged = total
		a.pool.signalChange()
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
	a.update(func() { a.current, a.retired = s.Memory(), s.Retired() })
}

// Replace charges a state that was loaded, or nil for one that was unloaded. It ends the reservation of ReserveLoad.
func (a *Account) Replace(s *shardstate.State) {
	a.update(func() {
		a.current, a.retired, a.loading = s.Memory(), s.Retired(), 0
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

// Admit reserves the memory that a command may add to the current state. It fails if this broker or another replica
// lacks that memory. The caller must pass the result to Done when the command has completed.
func (a *Account) Admit(c shardstate.Command, current *shardstate.State) (reserved int64, _ error) {
	if a == nil {
		return 0, nil
	}
	// The upper bound needs no lookup, and suffices unless memory is short.
	need := c.Growth(nil)
	if need > 0 && (need > a.pool.usage().Free() || a.admitReplicas(need) != nil) {
		need = c.Growth(current)
	}
	if need == 0 {
		return 0, nil
	}
	if e, refused := errors.AsType[*memory.Error](a.pool.budget.Reserve(memory.State, need)); refused {
		return 0, &FullError{Node: a.pool.node, Need: need, Usage: Usage{Used: e.Used, Limit: e.Limit}}
	}
	if err := a.admitReplicas(need); err != nil {
		a.Done(need)
		return 0, err
	}
	return need, nil
}

func (a *Account) admitReplicas(need int64) error {
	if a.AdmitReplicas == nil {
		return nil
	}
	return a.AdmitReplicas(need)
}

// Done releases a reservation of Admit.
func (a *Account) Done(reserved int64) {
	if reserved != 0 {
		a.pool.budget.Release(memory.State, reserved)
	}
}

// Close releases everything that the account has charged. Later changes charge nothing.
func (a *Account) Close() { a.update(func() { a.closed = true }) }
