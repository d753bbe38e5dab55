package testkit

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBusySimulationIsStarvedUntilItHasUsedItsCPUTime(t *testing.T) {
	var started, stop atomic.Bool
	var bubble sync.WaitGroup
	defer bubble.Wait()
	defer stop.Store(true)
	bubble.Go(func() {
		synctest.Test(t, func(*testing.T) {
			for started.Store(true); !stop.Load(); {
				runtime.Gosched()
			}
		})
	})
	Eventually(t, "the simulation starts", started.Load)
	busy := busyGoroutines()
	for cpu, want := range map[time.Duration]bool{0: false, time.Second: true, frozenClockTimeout: false} {
		if got := starved(busy, cpu); got != want {
			t.Errorf("starved(%q, %v): got %t, want %t", busy, cpu, got, want)
		}
	}
}

func TestBlockedSimulationIsNotStarved(t *testing.T) {
	busy := []string{"goroutine 7 [sync.Mutex.Lock, 3 minutes, synctest bubble 1]:\nsync.(*Mutex).Lock(...)"}
	if starved(busy, time.Second) {
		t.Errorf("starved(%q, 1s): got true, want false", busy)
	}
}
