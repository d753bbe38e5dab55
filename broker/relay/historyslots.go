package relay

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// slotIdleTime is how long a slot may be unused, as during a write to a slow client, before a waiter can take it.
	slotIdleTime = time.Second
	// slotMaxTime is how long a subscriber may use a slot while others wait. The subscriber must then queue again.
	slotMaxTime = 5 * time.Second
	// preemptInterval is how often a waiter checks for an idle slot to preempt.
	preemptInterval = 250 * time.Millisecond
)

// historySlots limits concurrent history reads. A free slot goes to the earliest waiter of the tenant that holds the
// fewest slots. A subscriber that stops reading loses its slot and must queue again, so it cannot block the others.
type historySlots struct {
	// mu guards all fields.
	mu        sync.Mutex
	freeCount int
	waiters   []slotWaiter // in arrival order
	active    map[*historySlot]struct{}
	perTenant map[string]int // slots by tenant, including those granted but not yet activated
}

type slotWaiter struct {
	tenant  string
	granted chan struct{} // receives a value when the waiter gets a slot; capacity 1
}

type historySlot struct {
	tenant    string
	stop      func()    // closes the upstream subscription
	startedAt time.Time // historySlots.mu guards this and the following fields
	idleSince time.Time // when the last read ended; zero during a read
	released  bool
}

func newHistorySlots(n int) *historySlots {
	return &historySlots{freeCount: n, active: make(map[*historySlot]struct{}), perTenant: make(map[string]int)}
}

// acquire waits for a slot. After success the caller must call activate or releaseUnused.
func (hs *historySlots) acquire(ctx context.Context, tenant string) error {
	slot := make(chan struct{}, 1)
	hs.mu.Lock()
	hs.waiters = append(hs.waiters, slotWaiter{tenant, slot})
	hs.grant()
	hs.mu.Unlock()
	tick := time.NewTicker(preemptInterval)
	defer tick.Stop()
	for {
		hs.preemptIdle(time.Now())
		select {
		case <-slot:
			return nil
		case <-tick.C:
		case <-ctx.Done():
			hs.cancelWait(tenant, slot)
			return errors.Join(errHistoryFull, context.Cause(ctx))
		}
	}
}

// cancelWait removes a waiter, or frees its slot if one was granted concurrently.
func (hs *historySlots) cancelWait(tenant string, slot chan struct{}) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if i := slices.IndexFunc(hs.waiters, func(w slotWaiter) bool { return w.granted == slot }); i >= 0 {
		hs.waiters = slices.Delete(hs.waiters, i, i+1)
		return
	}
	hs.freeLocked(tenant)
}

// grant assigns the free slots to waiters. The caller holds mu.
func (hs *historySlots) grant() {
	for hs.freeCount > 0 && len(hs.waiters) > 0 {
		next := 0
		for i, w := range hs.waiters {
			if hs.perTenant[w.tenant] < hs.perTenant[hs.waiters[next].tenant] {
				next = i
			}
		}
		hs.freeCount--
		hs.perTenant[hs.waiters[next].tenant]++
		hs.waiters[next].granted <- struct{}{}
		hs.waiters = slices.Delete(hs.waiters, next, next+1)
	}
}

// freeLocked frees one of a tenant's slots. The caller holds mu.
func (hs *historySlots) freeLocked(tenant string) {
	decrement(hs.perTenant, tenant)
	hs.freeCount++
	hs.grant()
}

// releaseUnused frees a slot that was acquired but not activated.
func (hs *historySlots) releaseUnused(tenant string) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.freeLocked(tenant)
}

// activate starts the use of an acquired slot. The stop function is called when the slot is released or preempted.
func (hs *historySlots) activate(tenant string, stop func()) *historySlot {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	slot := &historySlot{tenant: tenant, stop: stop, startedAt: time.Now()}
	hs.active[slot] = struct{}{}
	return slot
}

// markBusy records the start of a read, and reports whether the caller still has the slot.
func (hs *historySlots) markBusy(slot *historySlot) bool {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	slot.idleSince = time.Time{}
	return !slot.released
}

// markIdle records the end of a read. If the slot has been held for slotMaxTime and there are waiters, it is released.
func (hs *historySlots) markIdle(slot *historySlot) {
	hs.mu.Lock()
	now := time.Now()
	slot.idleSince = now
	expired := len(hs.waiters) > 0 && now.Sub(slot.startedAt) >= slotMaxTime
	hs.mu.Unlock()
	if expired {
		hs.release(slot)
	}
}

// release frees the slot and calls its stop function. It is idempotent.
func (hs *historySlots) release(slot *historySlot) {
	hs.mu.Lock()
	alreadyReleased := slot.released
	if !alreadyReleased {
		hs.releaseLocked(slot)
	}
	hs.mu.Unlock()
	if !alreadyReleased {
		slot.stop()
	}
}

// releaseLocked frees the slot without calling stop. The caller holds mu.
func (hs *historySlots) releaseLocked(slot *historySlot) {
	slot.released = true
	delete(hs.active, slot)
	hs.freeLocked(slot.tenant)
}

// preemptIdle releases the longest-idle slot, if it has been idle for at least slotIdleTime and there is a waiter.
func (hs *historySlots) preemptIdle(now time.Time) {
	var victim *historySlot
	hs.mu.Lock()
	if len(hs.waiters) > 0 {
		for slot := range hs.active {
			if !slot.idleSince.IsZero() && now.Sub(slot.idleSince) >= slotIdleTime && (victim == nil || slot.idleSince.Before(victim.idleSince)) {
				victim = slot
			}
		}
	}
	if victim != nil {
		hs.releaseLocked(victim)
	}
	hs.mu.Unlock()
	if victim != nil {
		victim.stop()
	}
}
