package statemem

import (
	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/internal/format/shardstate"
)

// Admit reserves the memory that a command may add to the current state. It fails if this broker or another replica
// lacks that memory. The caller must pass the result to Done when the command has completed.
func (a *Account) Admit(c shardstate.Command, current *shardstate.State) (reserved int64, _ error) {
	if a == nil {
		return 0, nil
	}
	// The upper bound needs no lookup, and suffices unless memory is short.
	need := c.Growth(nil)
	if need > 0 && !a.CanGrow(need) {
		need = c.Growth(current)
	}
	if need == 0 {
		return 0, nil
	}
	d, err := a.reserve(need, c.Privileged)
	if err != nil {
		_ = a.pool.budget.Refuse(memory.State, need, err.Used, err.Limit) // counts and logs; err has more detail
		return 0, err
	}
	if err := a.admitReplicas(d); err != nil {
		a.Done(need)
		return 0, err
	}
	return need, nil
}

// reserve charges need bytes if this broker admits them.
func (a *Account) reserve(need int64, privileged bool) (Demand, *FullError) {
	a.mu.Lock()
	defer a.mu.Unlock()
	d, u := a.demand(need), a.pool.usage()
	if d.Privileged = privileged; u.Admits(d) {
		// Check again after charging, so that concurrent reservations of other shards count.
		a.charge(need)
		d, u = a.demand(need), a.pool.usage()
		d.Privileged = privileged
		if d.Stream, d.Tenant, u.Used = d.Stream-need, d.Tenant-need, u.Used-need; u.Admits(d) {
			return d, nil
		}
		a.charge(-need)
	}
	u.Kinds = a.pool.Kinds()
	return d, &FullError{Node: a.pool.node, Demand: d, Usage: u}
}

// CanGrow reports whether this broker and the shard's other replicas would admit need more bytes. It reserves nothing.
func (a *Account) CanGrow(need int64) bool {
	if a == nil {
		return true
	}
	a.mu.Lock()
	d := a.demand(need)
	a.mu.Unlock()
	return a.pool.usage().Admits(d) && a.admitReplicas(d) == nil
}

// demand returns the account's request for need bytes. The caller must hold mu.
func (a *Account) demand(need int64) Demand {
	a.attach()
	return Demand{Need: need, Stream: a.stream.bytes.Load(), Tenant: a.tenant.bytes.Load()}
}

func (a *Account) admitReplicas(d Demand) error {
	if a.AdmitReplicas == nil {
		return nil
	}
	return a.AdmitReplicas(d)
}

// Done releases a reservation of Admit.
func (a *Account) Done(reserved int64) {
	if reserved != 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.charge(-reserved)
	}
}
