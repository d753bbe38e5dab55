package client

import "felix.dev/felix/internal/rules/offsetgap"

// minRecoveryGap is the fewest offsets that a restore or a forced promotion skips. It equals seglog.MinGap.
const minRecoveryGap = 10 * offsetgap.Unit

// recoveryWatch finds the offsets that a restore or a forced promotion has skipped, so that a subscription with
// LatestPerKey can report them as a gap. An interrupted round can have omitted a record whose successor was lost there.
type recoveryWatch struct {
	armed bool   // whether the subscription continues earlier rounds, and has reported no such gap since
	known uint64 // a recovery below this offset preceded the subscription's first round
}

// passes reports whether the offsets [from, to) can include such a recovery. It then disarms the watch.
func (w *recoveryWatch) passes(from, to uint64) bool {
	if !w.armed || offsetgap.LatestEnd(to) < max(from, w.known)+minRecoveryGap {
		return false
	}
	w.armed = false
	return true
}
