package client

import "time"

const (
	// prefetchTime is the amount of work that a consumer claims ahead of its handlers.
	prefetchTime = 500 * time.Millisecond
	// briefTime is the amount of queued work that a consumer finishes before it polls, instead of polling meanwhile.
	briefTime = 5 * time.Millisecond
	// failureStreak is the number of new records that must fail in a row before a consumer slows down.
	failureStreak = 10
	// The pause after each further failure starts at the minimum and doubles up to the maximum.
	minFailurePause = 10 * time.Millisecond
	maxFailurePause = time.Second
)

// pace decides from the handlers' results how many records to prefetch and how long to pause after a failure.
type pace struct {
	concurrency int
	// window limits the prefetch to the number of records handled since the last reset. It therefore doubles with each
	// round trip, like TCP's slow start.
	window int
	// runWindow limits the length of a run. It grows like window, and halves when the rest of a run is not handled.
	runWindow int
	// calls and busy are the number and total duration of recent handler calls.
	calls float64
	busy  time.Duration
	// failures counts the new records that have failed since the last success.
	failures int
}

// prefetch returns the number of records to claim in addition to one per handler, up to limit.
func (p *pace) prefetch(limit int) int {
	n := max(0, min(p.window, limit))
	if p.busy > 0 {
		n = int(min(float64(n), p.calls*float64(p.concurrency)*float64(prefetchTime)/float64(p.busy)))
	}
	return n
}

// runLength returns the number of records of one key to claim, of which at most limit wait. They run one at a time, so
// they are prefetchTime of work for one handler.
func (p *pace) runLength(limit int) int {
	serial := *p
	serial.concurrency = 1
	return min(1+serial.prefetch(min(limit, p.runWindow)), maxRunLength)
}

func (p *pace) runAbandoned() { p.runWindow /= 2 }

// isBrief reports whether the handlers are expected to finish n records within briefTime.
func (p *pace) isBrief(n int) bool {
	return float64(n)*float64(p.busy) < p.calls*float64(p.concurrency)*float64(briefTime)
}

// handled records a handler call of the given duration.
func (p *pace) handled(took time.Duration) {
	p.window, p.runWindow = min(p.window+1, 1<<30), min(p.runWindow+1, maxRunLength)
	if p.busy > time.Duration(p.concurrency)*prefetchTime {
		p.calls, p.busy = p.calls/2, p.busy/2
	}
	p.calls++
	p.busy += took
}

// reset stops prefetching until more records have been handled.
func (p *pace) reset() { p.window, p.calls, p.busy = 0, 0, 0 }

// failed records a failure and returns how long the handler pauses. Redeliveries cause no pause: their own backoff
// paces them, and a pause would let a few bad records delay all others.
func (p *pace) failed(attempts uint32) time.Duration {
	if attempts <= 1 {
		p.failures++
	}
	if p.failures < failureStreak {
		return 0
	}
	p.reset()
	if attempts > 1 {
		return 0
	}
	return min(minFailurePause<<min(p.failures-failureStreak, 16), maxFailurePause)
}

// succeeded records a success and reports whether it ends a slowdown.
func (p *pace) succeeded() bool {
	slowed := p.failures >= failureStreak
	p.failures = 0
	return slowed
}
