package relay

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// slotIdleTime is how long a reader may do something else, like write to a slow client,
	// before somebody who waits has his turn.
	slotIdleTime = time.Second
	// slotMaxTime is how long one may read while others wait.
	slotMaxTime = 5 * time.Second
	// overtakeEvery is how often who waits looks for somebody whose turn he may have.
	overtakeEvery = 250 * time.Millisecond
)

// historySlots limits concurrent history reads. A free slot goes to the tenant that holds
// the fewest, in arrival order within that tenant. A subscriber that stops reading loses
// its slot and must queue again, so that it cannot block the others.
type historySlots struct {
	mu    sync.Mutex
	free  int                       // guarded by mu
	queue []waiting                 // guarded by mu; in the order in which they came
	held  map[*historySlot]struct{} // guarded by mu
	of    map[string]int            // guarded by mu; by tenant, those included that are about to begin
}

// waiting is who waits for a turn.
type waiting struct {
	tenant string
	slot   chan struct{} // cap 1
}

// historySlot is an acquired slot.
type historySlot struct {
	tenant string
	stop   func()    // gives up what is read
	began  time.Time // guarded by historySlots.mu, like all that follows
	rests  time.Time // since when nothing is read; zero: it is
	over   bool
}

func newHistorySlots(n int) *historySlots {
	return &historySlots{free: n, held: make(map[*historySlot]struct{}), of: make(map[string]int)}
}

// wait waits for a turn of a tenant, which begin or pass ends.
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

// giveUp ends a wait. A turn that came at the same moment is passed on.
func (t *historySlots) giveUp(tenant string, mine chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.queue, func(w waiting) bool { return w.slot == mine }); i >= 0 {
		t.queue = slices.Delete(t.queue, i, i+1)
		return
	}
	t.back(tenant)
}

// grant gives the turns that are free to who is next. The caller holds mu.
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

// back takes a turn back. The caller holds mu.
func (t *historySlots) back(tenant string) {
	if t.of[tenant]--; t.of[tenant] == 0 {
		delete(t.of, tenant)
	}
	t.free++
	t.grant()
}

// pass gives back a turn that nobody has begun.
func (t *historySlots) pass(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.back(tenant)
}

// begin is the beginning of a turn that was waited for.
func (t *historySlots) begin(tenant string, stop func()) *historySlot {
	t.mu.Lock()
	defer t.mu.Unlock()
	mine := &historySlot{tenant: tenant, stop: stop, began: time.Now()}
	t.held[mine] = struct{}{}
	return mine
}

// read says whether it is still his turn who wants to read.
func (t *historySlots) read(mine *historySlot) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	mine.rests = time.Time{}
	return !mine.over
}

// rest says that nothing is read for now.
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

// end ends a turn, if it is not over.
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

// finish is end, with mu held and without the stop.
func (t *historySlots) finish(mine *historySlot) {
	mine.over = true
	delete(t.held, mine)
	t.back(mine.tenant)
}

// overtake ends the turn of who has rested for the longest time, if that is long.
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
