package fleet

import (
	"errors"
	"strings"
	"time"
)

// Healthy brokers respond within fastTimeout. Slower reads and most mutating calls must acquire a slot in a small
// semaphore, and unresponsive pods are retried with exponential backoff. Unhealthy clusters therefore cannot occupy
// every reconcile worker for longer than fastTimeout.

// callKind selects the semaphore in which a call acquires a slot.
type callKind int

const (
	readCall   callKind = iota // a read that exceeded fastTimeout
	changeCall                 // a mutating request
	numCallKinds
)

const (
	// minBackoff is the first delay before unresponsive pods are retried. It doubles up to maxBackoff.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
	// maxBackoffEntries caps a FelixBroker's backoff states, one per scope, call kind and pod list. At the cap, all
	// are cleared.
	maxBackoffEntries = 512
)

// errNoFreeSlot means that a mutating request was not sent because Config.Slow other clusters have one in flight.
var errNoFreeSlot = errors.New("too many clusters have admin API changes in progress")

// backoffState tracks the failures of one ordered list of pods. A different list, or a different order after a pod
// becomes ready, starts without backoff.
type backoffState struct {
	failedAttempts int // failed requests to pods since the last response or backoff
	failedRounds   int // consecutive times that all pods were tried and none responded
	retryAt        time.Time
	lastErr        error
}

// SlowOf returns the value of Config.Slow for a number of reconcile workers. With three or more workers, at least one
// worker stays free of slow calls.
func SlowOf(workers int) int { return max(1, (workers-1)/2) }

// backoffKey identifies a backoff state. Reads and changes are tracked separately, because a broker may serve reads while
// changes time out.
func (c *clusterClient) backoffKey(k callKind) string {
	if k == changeCall {
		return c.backoffScope + "changing " + strings.Join(c.target.Pods, " ")
	}
	return c.backoffScope + strings.Join(c.target.Pods, " ")
}

// checkBackoff returns the last error while the call is in backoff, and nil otherwise.
func (c *clusterClient) checkBackoff(k callKind, now time.Time) error {
	l := c.pool
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.backoffs[c.backoffKey(k)]; m != nil && now.Before(m.retryAt) {
		return m.lastErr
	}
	return nil
}

// acquireSlot reports whether it acquired a slot, and never blocks. A FelixBroker's calls of one kind share a slot.
func (c *clusterClient) acquireSlot(k callKind) bool {
	l := c.pool
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.slotUsers[k] == 0 {
		select {
		case c.slots[k] <- struct{}{}:
		default:
			return false
		}
	}
	l.slotUsers[k]++
	return true
}

// isPrompt reports whether the cluster has just completed a change quickly. Its next change needs no slot. Otherwise a few
// healthy clusters with long series of overlapping changes would hold every slot until the series end.
func (c *clusterClient) isPrompt(now time.Time) bool {
	l := c.pool
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Before(l.promptUntil)
}

func (c *clusterClient) recordChangeDuration(began, now time.Time) {
	l := c.pool
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promptUntil = time.Time{}
	if now.Sub(began) < c.cfg.fastTimeout() {
		l.promptUntil = now.Add(c.cfg.fastTimeout())
	}
}

func (c *clusterClient) releaseSlot(k callKind) {
	l := c.pool
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.slotUsers[k]--; l.slotUsers[k] == 0 {
		<-c.slots[k]
	}
}

func (c *clusterClient) recordResult(k callKind, began, now time.Time, err error) {
	l := c.pool
	l.mu.Lock()
	defer l.mu.Unlock()
	id := c.backoffKey(k)
	m := l.backoffs[id]
	if m == nil {
		if len(l.backoffs) >= maxBackoffEntries {
			clear(l.backoffs)
		}
		m = &backoffState{}
		l.backoffs[id] = m
	}
	unreachable, failed := errors.AsType[*UnreachableError](err)
	if !failed {
		delete(l.backoffs, id)
		return
	}
	// Back off only after all pods were tried and the call was slow. A call that fails quickly does not tie up a
	// worker.
	if m.failedAttempts += len(unreachable.Attempts); now.Sub(began) < c.cfg.fastTimeout() || m.failedAttempts < len(c.target.Pods) {
		return
	}
	m.retryAt, m.lastErr = now.Add(min(minBackoff<<min(m.failedRounds, 10), maxBackoff)), err
	m.failedRounds++
	m.failedAttempts = 0
}

// fastTimeout returns the time within which a healthy broker responds.
func (c Config) fastTimeout() time.Duration { return c.AttemptTimeout / 3 }
