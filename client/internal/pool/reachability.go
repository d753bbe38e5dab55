package pool

import "time"

const (
	// outageGrace is how long a broker that was reachable counts as down rather than unreachable. It covers a leader
	// election, so that a failover does not move subscribers to a proxy.
	outageGrace = 5 * time.Second
	// failureAge is how long a failed dial is remembered.
	failureAge = time.Minute
	// maxDialRecords limits the addresses that are remembered.
	maxDialRecords = 4 * maxLearned
)

// reachability tracks which brokers the client's network can reach. The zero value is ready to use. It is not safe for
// concurrent use.
type reachability struct {
	byAddr map[string]dialRecord
	// canProxy reports whether the most recently connected broker supports proxying. Without it, the only option is to
	// keep dialing.
	canProxy bool
	// These record whether any discovered address has connected or failed.
	learnedConnected, learnedFailed bool
}

type dialRecord struct {
	everConnected             bool
	firstFailure, lastFailure time.Time // zero after a success
	err                       error     // the last failure; nil if another address was faster
}

func (r *reachability) store(addr string, d dialRecord) {
	if r.byAddr == nil || len(r.byAddr) >= maxDialRecords {
		r.byAddr = map[string]dialRecord{}
	}
	r.byAddr[addr] = d
}

func (r *reachability) connected(addr string, learned, canProxy bool) {
	r.canProxy, r.learnedConnected = canProxy, r.learnedConnected || learned
	r.store(addr, dialRecord{everConnected: true})
}

func (r *reachability) failed(addr string, learned bool, err error, now time.Time) {
	r.learnedFailed = r.learnedFailed || learned
	d := r.byAddr[addr]
	if now.Sub(d.lastFailure) >= failureAge {
		d.firstFailure = now
	}
	d.lastFailure, d.err = now, err
	r.store(addr, d)
}

// unreachable reports whether to use a proxy instead of waiting for addr.
func (r *reachability) unreachable(addr string, now time.Time) bool {
	d := r.byAddr[addr]
	return r.canProxy && now.Sub(d.lastFailure) < failureAge && (!d.everConnected || d.lastFailure.Sub(d.firstFailure) >= outageGrace)
}

// bootstrapOnly reports whether only the configured addresses appear to work.
func (r *reachability) bootstrapOnly() bool {
	return r.canProxy && r.learnedFailed && !r.learnedConnected
}
