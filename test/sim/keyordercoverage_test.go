package sim

import (
	"sync"
	"testing"
)

// situation is something that occurred in a run of the key model while tables were open.
type situation string

const (
	sawCrash            situation = "a leader crashed"
	sawFailover         situation = "a new leader accepted writes"
	sawAddition         situation = "shards were added"
	sawMixedWriters     situation = "a settled key had native and Kafka writes in different shards"
	sawTrim             situation = "a shard was trimmed"
	sawSizeLimit        situation = "a size limit removed records"
	sawViewEviction     situation = "a broker's views lost entries for lack of memory"
	sawExpiredTombstone situation = "the tombstone of an offline table's key expired"
	sawRestore          situation = "a backup was restored"
	sawPlannedPromotion situation = "a standby was promoted"
	sawForcedPromotion  situation = "a standby was promoted by force"
	sawLostValue        situation = "a table had a value that a restore or promotion then lost"
	sawFollower         situation = "a follower served a table"
	sawRelay            situation = "a relay served a table"
	sawReset            situation = "an SSE table was reset"
	sawRemovedValue     situation = "a settled table lacked a value that retention had removed"
	sawOutdatedValue    situation = "a settled table had another shard's older value, because retention had removed the last"
	sawSettledGo        situation = "a Go table settled"
	sawSettledSSE       situation = "an SSE table settled"
)

var situations = []situation{
	sawSettledGo, sawSettledSSE, sawCrash, sawFailover, sawAddition, sawMixedWriters, sawTrim, sawSizeLimit, sawViewEviction,
	sawExpiredTombstone, sawRestore, sawPlannedPromotion, sawForcedPromotion, sawLostValue, sawFollower, sawRelay, sawReset,
	sawRemovedValue, sawOutdatedValue,
}

// coveringRuns is the number of runs in which every situation must occur.
const coveringRuns = 300

// coverage counts situations over all runs.
type coverage struct {
	mu          sync.Mutex
	total       int
	runs, times map[situation]int
}

// newCoverage logs the counts when the test ends.
func newCoverage(t *testing.T) *coverage {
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
