package relay

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// slotIdleTime is how long a slot may be idle, for example during a write to a slow client, while others wait.
	slotIdleTime = time.Second
	// slotMaxTime is how long a subscriber may use a slot while others wait.
	slotMaxTime = 5 * time.Second
	// preemptInterval is how often a waiter checks for an idle slot to preempt.
	overtakeEvery = 250 * time.Millisecond
)

// historySlots limits concurrent history reads. A free slot is granted to the tenant that has the fewest, in arrival
// order. A subscriber that stops reading loses its slot and must queue again, so that it cannot block the others.
type historySlots struct {
	// mu guards all fields.
	mu    sync.Mutex
	free  int
	queue []waiting // in arrival order
	held  map[*historySlot]struct{}
	of    map[string]int // slots by tenant, including those granted but not yet activated
}

// slotWaiter is a queued request for a slot.
type waiting struct {
	tenant string
	slot   chan struct{} // capacity 1
}

// historySlot is an acquired slot.
type historySlot struct {
	tenant string
	stop   func()    // closes the upstream subscription
	began  time.Time // historySlots.mu guards this and the following fields
	rests  time.Time // zero during a read
	over   bool
}

func newHistorySlots(n int) *historySlots {
	return &historySlots{free: n, held: make(map[*historySlot]struct{}), of: make(map[string]int)}
}

// acquire waits for a slot. After success the caller must call activate or releaseUnused.
func (t *historySlots) wait(ctx context.Context, tenant string) error {
	mine := make(chan struct{}, 1)
	t.mu.Lock()
	t.queue = append(t.queue, waiting{tenant, mine})
	t.grant()
	t.mu.Unlock()
	tick := time.NewTicker(overtakeEvery)
	defer tick.Stop()
	for {
		t.overtake(time.Now())
		select {
		case <-mine:
			return nil
		case <-tick.C:
		case <-ctx.Done():
			t.giveUp(tenant, mine)
			return errors.Join(errHistoryFull, context.Cause(ctx))
		}
	}
}

// cancelWait removes a waiter, or frees its slot if one was granted concurrently.
func (t *historySlots) giveUp(tenant string, mine chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.queue, func(w waiting) bool { return w.slot == mine }); i >= 0 {
		t.queue = slices.Delete(t.queue, i, i+1)
		return
	}
	t.back(tenant)
}

// grant assigns the free slots to waiters. The caller holds mu.
func (t *historySlots) grant() {
	for t.free > 0 && len(t.queue) > 0 {
		next := 0
		for i, w := range t.queue {
			if t.of[w.tenant] < t.of[t.queue[next].tenant] {
				next = i
			}
		}
		t.free--
		t.of[t.queue[next].tenant]++
		t.queue[next].slot <- struct{}{}
		t.queue = slices.Delete(t.queue, next, next+1)
	}
}

// freeLocked frees one of a tenant's slots. The caller holds mu.
func (t *historySlots) back(tenant string) {
	if t.of[tenant]--; t.of[tenant] == 0 {
		delete(t.of, tenant)
	}
	t.free++
	t.grant()
}

// releaseUnused frees a slot that was acquired but not activated.
func (t *historySlots) pass(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.back(tenant)
}

// activate starts the use of an acquired slot. stop is called when the slot is released or preempted.
func (t *historySlots) begin(tenant string, stop func()) *historySlot {
	t.mu.Lock()
	defer t.mu.Unlock()
	mine := &historySlot{tenant: tenant, stop: stop, began: time.Now()}
	t.held[mine] = struct{}{}
	return mine
}

// markBusy records the start of a read, and reports whether the caller still has the slot.
func (t *historySlots) read(mine *historySlot) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	mine.rests = time.Time{}
	return !mine.over
}

// markIdle records the end of a read. It releases the slot after slotMaxTime if others are waiting.
func (t *historySlots) rest(mine *historySlot) {
	t.mu.Lock()
	now := time.Now()
	mine.rests = now
	late := len(t.queue) > 0 && now.Sub(mine.began) >= slotMaxTime
	t.mu.Unlock()
	if late {
		t.end(mine)
	}
}

// release frees the slot and calls its stop function. It is idempotent.
func (t *historySlots) end(mine *historySlot) {
	t.mu.Lock()
	was := mine.over
	if !was {
		t.finish(mine)
	}
	t.mu.Unlock()
	if !was {
		mine.stop()
	}
}

// releaseLocked frees the slot without calling stop. The caller holds mu.
func (t *historySlots) finish(mine *historySlot) {
	mine.over = true
	delete(t.held, mine)
	t.back(mine.tenant)
}

// preemptIdle releases the slot that has been idle longest, if that is at least slotIdleTime and there is a waiter.
func (t *historySlots) overtake(now time.Time) {
	var last *historySlot
	t.mu.Lock()
	if len(t.queue) > 0 {
		for k := range t.held {
			if !k.rests.IsZero() && now.Sub(k.rests) >= slotIdleTime && (last == nil || k.rests.Before(last.rests)) {
				last = k
			}
		}
	}
	if last != nil {
		t.finish(last)
	}
	t.mu.Unlock()
	if last != nil {
		last.stop()
	}
}
