package gctune

import "time"

const (
	// A heap shrinks below Go's default, down to minPercent, as long as collections stay quietInterval apart.
	quietInterval = 20 * time.Second
	minPercent    = 25

	defaultPercent = 100
	// minHeap is the runtime's smallest heap goal at the default, which it also scales by the percentage.
	minHeap = 4 << 20
)

// percent returns the GOGC value for a heap with live bytes, including stacks and globals, and an allocation rate in bytes
// per second.
func percent(live, rate float64) int {
	live = max(live, minHeap)
	return int(min(max(defaultPercent*rate*quietInterval.Seconds()/live, minPercent), defaultPercent))
}

// worthReleasing reports whether a quiet heap retains more than its goal, as it does after a burst of handshakes. The runtime
// would take minutes to return that memory.
func worthReleasing(live, resident float64, percent int) bool {
	return percent < defaultPercent && resident > live*float64(defaultPercent+percent)/defaultPercent+minHeap
}

// worthChanging reports whether wanted is a return to the default or differs by more than a fifth. Each change briefly stops
// the world.
func worthChanging(current, wanted int) bool {
	return wanted != current && (wanted == defaultPercent || 5*max(current-wanted, wanted-current) > current)
}
