package testkit

import (
	"sync"
	"testing"
	"time"
)

// Goroutines that receive from expired timers on several threads crash the race detector (golang/go#78156). This test
// shows that the race suite's settings prevent that.
func TestRaceSuiteSurvivesExpiredTimers(t *testing.T) {
	if !racePass() {
		t.Skip("checks the settings of the race suite")
	}
	Simulate(t, func(t *testing.T) {
		var tasks sync.WaitGroup
		for range 8 {
			tasks.Go(func() {
				for range 10_000 {
					if got, want := <-time.After(0), time.Now(); !got.Equal(want) {
						t.Errorf("receive from an expired timer: got %v, want %v", got, want)
						return
					}
				}
			})
		}
		tasks.Wait()
	})
}
