package service

import "time"

// promptTime is how soon after the start of a response a prompt consumer fetches again.
const promptTime = time.Second

// paceClass selects the budget that a consumer's responses are charged to. Slow and unproven consumers cannot use the
// memory of prompt ones.
type paceClass uint8

const (
	unprovenClass paceClass = iota // the consumer is new, or pauses between fetches without blocking a write
	promptClass
	slowClass // the consumer has blocked a write for longer than promptTime

	numPaceClasses
)

// pace is what a consumer has shown about its speed. The zero value describes a new consumer.
type pace struct {
	class  paceClass
	window int64 // bytes that the consumer reads in promptTime; 0 unless it is prompt
	// starved is set if the last response lacked records only because the budget was full.
	starved bool
	// ready is set if the consumer has read that empty response promptly.
	ready bool
}

// exchange describes a response, as seen when the next fetch arrives.
type exchange struct {
	bytes   int64         // of records
	starved bool          // whether records were withheld because the budget was full
	write   time.Duration // how long the write blocked
	cycle   time.Duration // from the start of the write to the next fetch
	unsent  bool          // whether the next fetch overtook the response, and therefore proves nothing
}

// after returns the pace that follows from an exchange.
func (p pace) after(e exchange) pace {
	late := e.cycle > promptTime || e.unsent
	switch {
	case e.write > promptTime, e.starved && late:
		return pace{class: slowClass, starved: e.starved}
	case e.bytes == 0:
		p.starved, p.ready = e.starved, e.starved
		return p
	case late:
		return pace{}
	}
	return pace{class: promptClass, window: e.bytes * int64(promptTime) / int64(max(e.cycle, time.Microsecond))}
}

// allowance returns the size of a response, given the limit of the class's budget and what other responses use of it.
// Any consumer may take a quarter of what is free in the budget's first half, and a prompt one its window from the first
// three quarters. Responses therefore shrink as the budget fills, and the last quarter remains for first
// batches, which cannot shrink. Under memory pressure, only the window counts.
func (p pace) allowance(limit, used int64, pressure bool) int64 {
	n := min(p.window, (limit/4*3-used)/4)
	if !pressure {
		n = max(n, (limit/2-used)/4)
	}
	return max(n, 0)
}

// displacesStalled reports whether a wait for the budget disconnects the stalled consumers of the same class. Unless
// it is prompt, a consumer must first have read an empty response promptly, so that slow ones do not disconnect each other.
func (p pace) displacesStalled() bool {
	return p.class == promptClass || p.ready
}
