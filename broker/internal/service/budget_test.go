package service

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/internal/testkit"
)

func TestBudget(t *testing.T) {
	b := &Budget{limit: 100}
	for _, step := range []struct {
		take int64
		ok   bool
	}{{60, true}, {50, false}, {40, true}, {1, false}} {
		if got := b.TryAcquire(step.take); got != step.ok {
			t.Errorf("take %d: %v, want %v", step.take, got, step.ok)
		}
	}
	b.Release(60)
	b.Release(40)
	// One that is larger than everything passes when nothing else is held.
	if !b.TryAcquire(1000) || b.TryAcquire(1) {
		t.Error("a large one alone")
	}
	b.Release(1000)
	if !b.Idle() {
		t.Error("something is left")
	}
}

func TestBudgetWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gone := make(chan struct{})
		b := &Budget{limit: 100}
		if !b.TryAcquire(100) {
			t.Fatal("empty budget")
		}
		var order []int
		var mu sync.Mutex
		var wg sync.WaitGroup
		wait := func(i int, n int64, limit time.Duration) {
			wg.Go(func() {
				p := WaitBudget{limit: limit, canceled: gone}
				p.Reset()
				defer p.stop()
				ok := b.acquire(n, &p)
				mu.Lock()
				defer mu.Unlock()
				if ok {
					order = append(order, i)
				} else {
					order = append(order, -i)
				}
			})
			synctest.Wait()
		}
		wait(1, 90, time.Hour)
		wait(2, 20, time.Second) // behind 1, although it is small
		wait(3, 5, time.Hour)
		b.Release(10)
		time.Sleep(2 * time.Second)
		synctest.Wait() // 2 gave up
		b.Release(85)   // 5 held: 1 fits now, and 3 with it
		synctest.Wait()
		wait(4, 100, time.Hour)
		close(gone) // its connection went
		wg.Wait()
		if want := []int{-2, 1, 3, -4}; len(order) != 4 || order[0] != want[0] || order[1]+order[2] != 4 || order[3] != want[3] {
			t.Errorf("order %v, want %v", order, want)
		}
		if got := b.Used(); got != 100 {
			t.Errorf("%d held", got)
		}
	})
}

func TestWaitBudgetCoversTheWholeFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := &Budget{limit: 1}, &Budget{limit: 1}
		first.TryAcquire(1)
		second.TryAcquire(1)
		p := WaitBudget{limit: time.Second}
		for range 2 { // the timer is used again
			p.Reset()
			time.AfterFunc(600*time.Millisecond, func() { first.Release(1) })
			begin := time.Now()
			if !first.acquire(1, &p) {
				t.Fatal("not acquired in time")
			}
			if second.acquire(1, &p) {
				t.Fatal("acquired a full budget")
			}
			if took := time.Since(begin); took != time.Second {
				t.Errorf("gave up after %s", took)
			}
		}
		p.stop()
	})
}

func TestBudgetAtRandom(t *testing.T) {
	b := &Budget{limit: 1000}
	var wg sync.WaitGroup
	seed := testkit.Seed(t)
	for i := range uint64(16) {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(seed, i))
			p := WaitBudget{limit: time.Millisecond}
			for range 300 {
				n := rng.Int64N(1500)
				p.Reset()
				if b.acquire(n, &p) {
					if held := b.Used(); held > 1500 {
						t.Errorf("%d held", held)
					}
					b.Release(n)
				}
			}
			p.stop()
		})
	}
	wg.Wait()
	if !b.Idle() {
		t.Errorf("%d left", b.Used())
	}
}

// A request whose wait expires just as it acquires a budget has no time left for its next wait.
func TestWaitBudgetExpiresOnce(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			first, second := &Budget{limit: 1}, &Budget{limit: 1}
			first.TryAcquire(1)
			second.TryAcquire(1)
			p := &WaitBudget{limit: time.Second}
			defer p.stop()
			go func() {
				time.Sleep(time.Second)
				first.Release(1)
			}()
			if !first.acquire(1, p) {
				return
			}
			begun := time.Now()
			if second.acquire(1, p) || time.Since(begun) > time.Second {
				t.Fatal("the wait did not end")
			}
		})
	}
}

func TestFrameCost(t *testing.T) {
	for length, want := range map[uint32]int64{0: 1024, 512: 1024, 513: 1536, 64 << 10: 64<<10 + 512, 1 << 20: 1<<20 + 512} {
		if got := frameCost(length); got != want {
			t.Errorf("frame of %d: %d, want %d", length, got, want)
		}
	}
}

func TestByteRate(t *testing.T) {
	limit := &TenantLimit{PublishBytesPerSecond: 100, PublishBurstBytes: 200}
	var r byteRate
	for i, step := range []struct {
		second int64
		bytes  int
		wait   time.Duration
		ok     bool
	}{
		{0, 200, 0, true},
		{0, 100, 0, true},
		{0, 1000, time.Second, true}, // larger than the burst
		{1, 100, 10 * time.Second, false},
		{9, 100, 2 * time.Second, true}, // the rejected publish was not charged
		{1000, 300, 0, true},
		{1000, 1, time.Second, true}, // idle time earns at most the burst
	} {
		if wait, ok := r.reserve(limit, time.Unix(step.second, 0), step.bytes, 2*time.Second); wait != step.wait || ok != step.ok {
			t.Errorf("step %d: got %v, %v", i, wait, ok)
		}
	}
}
