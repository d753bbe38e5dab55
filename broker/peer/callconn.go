package peer

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// callConn is an outgoing connection that carries one call at a time. A goroutine always reads from it, so that a
// closed connection is detected before the next call.
type callConn struct {
	*Conn
	pool    *callPool
	most    int
	waiting atomic.Bool
	answers chan result   // the response to the pending call; a send never blocks
	idle    *time.Timer   // closes the connection after IdleTimeout; guarded by callPools.mu
	read    chan struct{} // closed when the reader exits
	err     error         // the reader's error; set before readDone is closed
}

// newCallConn starts the connection's reader. It returns nil if the transport is closed.
func (t *Transport) newCallConn(pool *callPool, conn *Conn) *callConn {
	c := &callConn{Conn: conn, pool: pool, most: t.cfg.MaxCallBytes, answers: make(chan result, 1), read: make(chan struct{})}
	ok := t.start(func() {
		c.err = c.readAnswers()
		close(c.read)
		t.calls.drop(c)
		_ = c.Close() // the connection has already failed
	})
	if !ok {
		return nil
	}
	return c
}

// readResponses delivers responses until the connection fails.
func (c *callConn) readAnswers() error {
	for {
		r, err := readResult(c, c.most)
		if err != nil {
			return err
		}
		if !c.waiting.CompareAndSwap(true, false) {
			return fmt.Errorf("%w: unsolicited response", ErrProtocol)
		}
		c.answers <- r
	}
}

// roundTrip sends a call and waits for the response. If sent is false, the call was not executed. On error it closes
// the connection.
func (c *callConn) exchange(ctx context.Context, r *request) (answer *result, sent bool, err error) {
	c.waiting.Store(true)
	stop := context.AfterFunc(ctx, c.abort)
	defer func() {
		if !stop() && err == nil {
			// The context ended as the response arrived. The response is valid, but the connection is unusable.
			c.abort()
		}
		if err != nil {
			_ = c.Close() // err takes precedence
		}
	}()
	if _, err := c.Write(r.bytes()); err != nil {
		return nil, false, because(ctx, err)
	}
	select {
	case a := <-c.answers:
		return &a, true, nil
	case <-c.read:
	}
	select {
	case a := <-c.answers: // the connection closed just after the response
		return &a, true, nil
	default:
		return nil, true, because(ctx, c.err)
	}
}

// causeOr returns the context's cause if it has ended, and err otherwise.
func because(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
