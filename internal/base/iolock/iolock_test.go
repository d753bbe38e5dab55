package iolock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func init() { Simulate() }

func TestClockAdvancesWhileCallersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu Mutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 5 {
			holders.Go(func() {
				mu.Lock()
				defer mu.Unlock()
				if mu.TryLock() {
					t.Error("TryLock acquired a held lock")
				}
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("five holders of 1 s each took %v", took)
		}
	})
}

func TestWaitingWriterBlocksLaterReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu RWMutex
		var holders sync.WaitGroup
		began := time.Now()
		for i, want := range []time.Duration{0, 0, time.Second, 2 * time.Second, 2 * time.Second} {
			lock, unlock := mu.RLock, mu.RUnlock
			if i == 2 {
				lock, unlock = mu.Lock, mu.Unlock
			}
			holders.Go(func() {
				lock()
				defer unlock()
				if at := time.Since(began); at != want {
					t.Errorf("caller %d acquired the lock after %v, want %v", i, at, want)
				}
				time.Sleep(time.Second)
			})
			synctest.Wait()
		}
		holders.Wait()
	})
}

func TestOnceWaitsForFirstCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var once Once
		calls := 0
		slow := func() { time.Sleep(time.Second); calls++ }
		go once.Do(slow)
		synctest.Wait()
		if once.Do(slow); calls != 1 {
			t.Errorf("%d calls have finished, want 1", calls)
		}
	})
}
