package peer

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// maxIdle limits the idle call connections to one destination.
const maxIdle = 4

// callPools contains one pool of call connections for each destination.
type callPools struct {
	mu     sync.Mutex
	of     map[string]*callPool
	closed bool
}

// callPool exists while its destination has pending calls or idle connections.
type callPool struct {
	to    string
	slots chan struct{} // semaphore for calls in flight
	users int           // calls that are in flight or waiting for a slot
	idle  []*callConn   // most recently used last
}

// acquire waits for an in-flight slot in the destination's pool.
func (p *callPools) enter(ctx context.Context, to string, most int) (*callPool, error) {
	pool, err := p.join(to, most)
	if err != nil {
		return nil, err
	}
	select {
	case pool.slots <- struct{}{}:
		return pool, nil
	case <-ctx.Done():
		p.part(pool)
		return nil, fmt.Errorf("%w: %d calls are in flight: %w", ErrUnreachable, most, context.Cause(ctx))
	}
}

func (p *callPools) leave(pool *callPool) {
	<-pool.slots
	p.part(pool)
}

func (p *callPools) join(to string, most int) (*callPool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	pool := p.of[to]
	if pool == nil {
		pool = &callPool{to: to, slots: make(chan struct{}, most)}
		p.of[to] = pool
	}
	pool.users++
	return pool, nil
}

func (p *callPools) part(pool *callPool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pool.users--
	p.sweep(pool)
}

// removeIfUnused deletes a pool that has no calls and no idle connections. The caller holds mu.
func (p *callPools) sweep(pool *callPool) {
	if pool.users == 0 && len(pool.idle) == 0 {
		delete(p.of, pool.to)
	}
}

// takeIdle removes and returns the most recently used idle connection, or nil if there is none.
func (p *callPools) take(pool *callPool) *callConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(pool.idle) - 1
	if last < 0 {
		return nil
	}
	c := pool.idle[last]
	p.wake(c)
	return c
}

// putIdle keeps a connection for reuse for up to idleFor.
func (p *callPools) put(c *callConn, idleFor time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-c.read:
		return // the reader closes the connection
	default:
	}
	if p.closed || c.ctx.Err() != nil || len(c.pool.idle) >= maxIdle {
		c.abort()
		return
	}
	c.idle = time.AfterFunc(idleFor, func() {
		if p.drop(c) {
			c.abort()
		}
	})
	c.pool.idle = append(c.pool.idle, c)
}

// closeIdle closes a pool's idle connections after a call received no response. The peer may have moved to another
// address without closing any of them.
func (p *callPools) suspect(pool *callPool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(pool.idle) > 0 {
		c := pool.idle[0]
		p.wake(c)
		c.abort()
	}
}

// removeIdle removes a connection from the idle list and reports whether it was there.
func (p *callPools) drop(c *callConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.wake(c) {
		return false
	}
	p.sweep(c.pool)
	return true
}

// removeIdleLocked is like removeIdle but keeps an unused pool. The caller holds mu.
func (p *callPools) wake(c *callConn) bool {
	i := slices.Index(c.pool.idle, c)
	if i < 0 {
		return false
	}
	c.pool.idle = slices.Delete(c.pool.idle, i, i+1)
	c.idle.Stop()
	return true
}

// close rejects further calls. Transport.Close closes the connections.
func (p *callPools) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, pool := range p.of {
		for _, c := range pool.idle {
			c.idle.Stop()
		}
	}
}
