package statemem

import (
	"sync"
	"sync/atomic"
)

// Owner identifies the stream or cache that an account belongs to.
type Owner struct {
	Tenant string
	// Stream is the full name, which includes the tenant.
	Stream string
}

// tally is the memory that one stream or tenant uses or has reserved.
type tally struct {
	bytes    atomic.Int64
	accounts int // guarded by tallies.mu
}

// tallies has a tally for each name with an open account.
type tallies struct {
	mu     sync.Mutex
	byName map[string]*tally
}

func (ts *tallies) acquire(name string) *tally {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.byName == nil {
		ts.byName = make(map[string]*tally)
	}
	t := ts.byName[name]
	if t == nil {
		t = new(tally)
		ts.byName[name] = t
	}
	t.accounts++
	return t
}

func (ts *tallies) release(name string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.byName[name].accounts--; ts.byName[name].accounts == 0 {
		delete(ts.byName, name)
	}
}

func (ts *tallies) sizes() map[string]int64 {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	out := make(map[string]int64)
	for name, t := range ts.byName {
		if n := t.bytes.Load(); n > 0 {
			out[name] = n
		}
	}
	return out
}

// Owners returns the memory of each stream and tenant that uses any.
func (p *Pool) Owners() (streams, tenants map[string]int64) {
	if p == nil {
		return nil, nil
	}
	return p.streams.sizes(), p.tenants.sizes()
}
