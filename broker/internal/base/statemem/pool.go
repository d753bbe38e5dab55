package statemem

import (
	"errors"
	"sync"
	"sync/atomic"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/base/producermem"
	"felix.dev/felix/internal/base/sleep"
)

// Limits, in percent of memory.Budget.StoredLimit.
const (
	// loadPercent is 72% of the broker's memory limit, which is about as much state as a process can hold. Releases
	// without a memory budget may have stored that much.
	loadPercent   = 300
	unloadPercent = 315
	// pinnedPercent is the memory of earlier states above which scans lose their snapshots.
	pinnedPercent = 25
)

// smallState is the size up to which a state is never unloaded, and is loaded up to unloadPercent. Streams with only
// consumer groups therefore stay available when caches have used up loadPercent.
const smallState = 256 << 10

// minReportStep is the smallest change of the free memory that Pool.Changed signals.
const minReportStep = 32 << 10

// Usage is a broker's memory for shard state. Brokers exchange it in their status reports.
type Usage struct {
	Used  int64 `json:"used"`
	Limit int64 `json:"limit"`
	// StoredLimit determines the size of the reserve. It is 0 in the reports of earlier releases, which have no reserve.
	StoredLimit int64 `json:"stored_limit,omitempty"`
	// Kinds is the result of Pool.Kinds. It is set in reports and errors.
	Kinds map[string]int64 `json:"kinds,omitempty"`
	// WALBlocked is set by Pool.Report. See Pool.SetWALBlocked.
	WALBlocked bool `json:"wal_blocked,omitempty"`
	// FreeShards is the number of further shards that the broker has memory to open. It is set by Pool.Report, and nil in
	// the reports of earlier releases.
	FreeShards *int64 `json:"free_shards,omitempty"`
}

// Free returns the bytes that any owner may use. See also Admits.
func (u Usage) Free() int64 { return max(u.Limit-u.Used, 0) }

// Pool accounts for the shard state of one broker. It is safe for concurrent use.
type Pool struct {
	budget *memory.Budget
	node   string
	pinned atomic.Int64 // the part of the charged memory that only earlier states use

	kinds            [numKinds]atomic.Int64
	streams, tenants tallies

	producers *producermem.Pool

	loadMu sync.Mutex // makes checking and charging a load atomic

	walBlocked atomic.Bool

	signalledFree atomic.Int64
	changed       chan struct{}
}

// NewPool returns a pool that charges budget. Its errors name the broker as node.
func NewPool(budget *memory.Budget, node string) *Pool {
	p := &Pool{budget: budget, node: node, changed: make(chan struct{}, 1)}
	p.producers = producermem.NewPool(budget)
	p.signalledFree.Store(p.usage().Free())
	return p
}

// Producers returns the pool for the state of idempotent producers, which has its own limits. It is nil if p is nil.
func (p *Pool) Producers() *producermem.Pool {
	if p == nil {
		return nil
	}
	return p.producers
}

func (p *Pool) usage() Usage {
	return Usage{Used: p.budget.Used(memory.State), Limit: p.budget.LimitFor(memory.State), StoredLimit: p.budget.StoredLimit()}
}

// Report returns the usage for a status report, or nil if p is nil.
func (p *Pool) Report() *Usage {
	if p == nil {
		return nil
	}
	u := p.usage()
	u.Kinds, u.WALBlocked = p.Kinds(), p.walBlocked.Load()
	u.FreeShards = new(max(p.budget.LimitFor(memory.Shards)-p.budget.Used(memory.Shards), 0) / memory.ShardBytes)
	return &u
}

// SetWALBlocked records whether the deferred entries of unloaded shards keep the write-ahead log far above its size
// limit. It reports whether the value changed.
func (p *Pool) SetWALBlocked(blocked bool) bool {
	return p != nil && p.walBlocked.Swap(blocked) != blocked
}

// CheckWAL returns a *WALError while this broker's write-ahead log is blocked.
func (p *Pool) CheckWAL() error {
	if p == nil || !p.walBlocked.Load() {
		return nil
	}
	return &WALError{Node: p.node}
}

// Changed receives a value when the free memory has changed by a quarter, or the use of the reserve by a hundredth,
// so peers should be told.
func (p *Pool) Changed() <-chan struct{} {
	if p == nil {
		return nil
	}
	return p.changed
}

func (p *Pool) signalChange() {
	u := p.usage()
	reserve := Reserve(u.StoredLimit)
	free, last := max(u.Limit-u.Used, -reserve), p.signalledFree.Load() // negative while the reserve is in use
	step := last / 4
	if last < 0 {
		step = min(-last, reserve/100)
	}
	if max(free-last, last-free) < max(step, minReportStep) {
		return
	}
	p.signalledFree.Store(free)
	sleep.Wake(p.changed)
}

func (p *Pool) limit(percent int64) int64 { return p.budget.StoredLimit() / 100 * percent }

// stored returns the memory of all stored data, without earlier states.
func (p *Pool) stored() int64 {
	u := p.budget.Usage()
	return u.Stored() - p.pinned.Load()
}

// checkLoad returns an error unless a state of total bytes fits, of which charged bytes are already charged.
func (p *Pool) checkLoad(total, charged int64) error {
	limit := p.limit(loadPercent)
	if total <= smallState {
		limit = p.limit(unloadPercent)
	}
	if others := p.stored() - charged; total > max(limit-others, 0) {
		return &LoadError{Node: p.node, Need: total, Used: others, Limit: limit}
	}
	return nil
}

// CheckRetry returns a *LoadError if last is one and its state still cannot fit. It saves reading the state again.
func (p *Pool) CheckRetry(last error) error {
	if e, ok := errors.AsType[*LoadError](last); ok && p != nil {
		return p.checkLoad(e.Need, 0)
	}
	return nil
}

// AdmitMove returns a *FullError unless a shard with a state of the given size may move to this broker. It reserves nothing.
func (p *Pool) AdmitMove(need int64) error {
	if p == nil || need <= smallState {
		return nil
	}
	if u := p.usage(); need > u.Free() {
		u.Kinds = p.Kinds()
		return &FullError{Node: p.node, Demand: Demand{Need: need}, Usage: u}
	}
	return nil
}
