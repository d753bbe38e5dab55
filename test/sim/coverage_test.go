package sim

import (
	"sync"
	"testing"
)

// situation is something that an explorer must bring about in some of its runs.
type situation string

// coveringRuns is the number of runs in which every situation must occur.
const coveringRuns = 300

// coverage counts situations over all runs.
type coverage struct {
	mu          sync.Mutex
	total       int
	runs, times map[situation]int
}

// newCoverage logs the counts when the test ends.
func newCoverage(t *testing.T, situations []situation) *coverage {
	c := &coverage{runs: map[situation]int{}, times: map[situation]int{}}
	t.Cleanup(func() {
		for _, s := range situations {
			t.Logf("%5d times in %3d of %d runs: %s", c.times[s], c.runs[s], c.total, s)
			if c.total >= coveringRuns && c.runs[s] == 0 {
				t.Errorf("runs in which %s: got 0, want at least 1", s)
			}
		}
	})
	return c
}

// startRun returns a function that counts a situation of one run.
func (c *coverage) startRun() (note func(situation)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total++
	seen := map[situation]bool{}
	return func(s situation) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.times[s]++; !seen[s] {
			seen[s] = true
			c.runs[s]++
		}
	}
}
