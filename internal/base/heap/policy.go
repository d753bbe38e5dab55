package heap

import "time"

const (
	// The tuner lowers GOGC, down to minPercent, as long as collections would stay at least quietInterval apart.
	quietInterval = 20 * time.Second
	minPercent    = 25

	// Releasing memory takes at most 1/releaseShare of the time.
	releaseShare = 50

	defaultPercent = 100
	// minHeap is the runtime's minimum heap goal at GOGC=100. The runtime scales it with GOGC.
	minHeap = 4 << 20
)

// targetPercent returns the GOGC value to use. live is the live heap in bytes, including stacks and globals, and rate
// is the allocation rate in bytes per second.
func targetPercent(live, rate float64) int {
	live = max(live, minHeap)
	return int(min(max(defaultPercent*rate*quietInterval.Seconds()/live, minPercent), defaultPercent))
}

// releasePause returns how long to wait after a release that took the given time. A small heap is released quickly, so
// its release does not postpone the one that follows a burst of handshakes.
func releasePause(took time.Duration) time.Duration { return min(releaseShare*took, quietInterval) }

// worthReleasing reports whether GOGC is lowered and the resident heap exceeds the heap goal, as it does after a burst
// of handshakes. Left alone, the runtime would take minutes to return that memory to the operating system.
func worthReleasing(live, resident float64, percent int) bool {
	return percent < defaultPercent && resident > live*float64(defaultPercent+percent)/defaultPercent+minHeap
}

// worthChanging reports whether the wanted GOGC value should replace the current one. Each change briefly stops the
// world, so only a return to the default or a difference of more than 20% qualifies.
func worthChanging(current, wanted int) bool {
	return wanted != current && (wanted == defaultPercent || 5*max(current-wanted, wanted-current) > current)
}
