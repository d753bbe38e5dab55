package peer

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// maxIdleConns limits the idle call connections to one destination. Further connections are closed after their call.
const maxIdleConns = 4

type callPools struct {
	mu     sync.Mutex
	byDest map[string]*callPool
	closed bool
}

// callPool holds the call connections to one destination. It exists while there are pending calls or idle connections.
type callPool struct {
	dest  string
	slots chan struct{} // semaphore for calls in flight
	refs  int           // number of calls that are in flight or waiting for a slot
	idle  []*callConn   // idle connections, most recently used last
}

// acquire waits for an in-flight slot in the destination's pool.
func (p *callPools) acquire(ctx context.Context, dest string, limit int) (*callPool, error) {
	pool, err := p.ref(dest, limit)
	if err != nil {
		return nil, err
	}
	select {
	case pool.slots <- struct{}{}:
		return pool, nil
	case <-ctx.Done():
		p.unref(pool)
		return nil, fmt.Errorf("%w: %d calls are in flight: %w", ErrUnreachable, limit, context.Cause(ctx))
	}
}

func (p *callPools) release(pool *callPool) {
	<-pool.slots
	p.unref(pool)
}

func (p *callPools) ref(dest string, limit int) (*callPool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	pool := p.byDest[dest]
	if pool == nil {
		pool = &callPool{dest: dest, slots: make(chan struct{}, limit)}
		p.byDest[dest] = pool
	}
	pool.refs++
	return pool, nil
}

func (p *callPools) unref(pool *callPool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pool.refs--
	p.removeIfUnused(pool)
}

// removeIfUnused deletes a pool that has no calls and no idle connections. The caller holds mu.
func (p *callPools) removeIfUnused(pool *callPool) {
	if pool.refs == 0 && len(pool.idle) == 0 {
		delete(p.byDest, pool.dest)
	}
}

// takeIdle removes and returns the most recently used idle connection, or nil if there is none.
func (p *callPools) takeIdle(pool *callPool) *callConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(pool.idle) - 1
	if last < 0 {
		return nil
	}
	c := pool.idle[last]
	p.removeIdleLocked(c)
	return c
}

// putIdle keeps a healthy connection for reuse for up to idleFor, or closes it if the pool is full or closed.
func (p *callPools) putIdle(c *callConn, idleFor time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-c.readDone:
		return // the connection has failed, and its reader goroutine closes it
	default:
	}
	if p.closed || c.ctx.Err() != nil || len(c.pool.idle) >= maxIdleConns {
		c.abort()
		return
	}
	c.idleTimer = time.AfterFunc(idleFor, func() {
		if p.removeIdle(c) {
			c.abort()
		}
	})
	c.pool.idle = append(c.pool.idle, c)
}

// closeIdle closes a pool's idle connections after a call received no response. They are probably dead too, because the
// peer may have moved to another address without closing them.
func (p *callPools) closeIdle(pool *callPool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(pool.idle) > 0 {
		c := pool.idle[0]
		p.removeIdleLocked(c)
		c.abort()
	}
}

// removeIdle reports whether c was idle, and if so removes it. It also deletes the pool if that leaves it unused.
func (p *callPools) removeIdle(c *callConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.removeIdleLocked(c) {
		return false
	}
	p.removeIfUnused(c.pool)
	return true
}

// removeIdleLocked is like removeIdle but keeps an unused pool. The caller holds mu.
func (p *callPools) removeIdleLocked(c *callConn) bool {
	i := slices.Index(c.pool.idle, c)
	if i < 0 {
		return false
	}
	c.pool.idle = slices.Delete(c.pool.idle, i, i+1)
	c.idleTimer.Stop()
	return true
}

// close rejects further calls. Transport.Close closes the connections.
func (p *callPools) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, pool := range p.byDest {
		for _, c := range pool.idle {
			c.idleTimer.Stop()
		}
	}
}
