package producermem

import (
	"sync"

	"felix.dev/felix/broker/internal/base/memory"
)

const (
	// MaxShardBytes is the allowance of a shard whose owners are within their limits.
	MaxShardBytes = 8 << 20
	// minShardBytes is the lowest allowance.
	minShardBytes = 8 << 10
)

// Owner identifies a stream.
type Owner struct{ Tenant, Namespace, Stream string }

type usage struct{ bytes, shards int64 }

// Pool accounts for the producer state of one broker.
type Pool struct {
	budget *memory.Budget

	mu   sync.Mutex
	used map[Owner]usage // by stream, by tenant, and in total under the zero Owner
}

// NewPool returns a pool that charges budget.
func NewPool(budget *memory.Budget) *Pool { return &Pool{budget: budget, used: map[Owner]usage{}} }

type share struct {
	owner Owner
	limit int64
}

func (p *Pool) shares(o Owner) [3]share {
	all := p.budget.LimitFor(memory.Producers)
	return [...]share{{Owner{}, all}, {Owner{Tenant: o.Tenant}, all / 4 * 3}, {o, all / 2}}
}

// Resize changes the charge of one of the owner's shards, and returns the shard's allowance.
func (p *Pool) Resize(o Owner, from, to int64) (allowance int64) {
	if allowance = MaxShardBytes; p == nil {
		return allowance
	}
	p.budget.Charge(memory.Producers, to-from)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.shares(o) {
		u := p.used[s.owner]
		u.bytes += to - from
		if u.shards += min(to, 1) - min(from, 1); u.shards == 0 {
			delete(p.used, s.owner)
			continue
		}
		if p.used[s.owner] = u; u.bytes > s.limit {
			allowance = min(allowance, s.limit/u.shards)
		}
	}
	return max(allowance, minShardBytes)
}
