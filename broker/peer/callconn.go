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
	pool             *callPool
	maxBytes         int
	awaitingResponse atomic.Bool
	responses        chan response // delivers the response to the pending call; buffered, so a send never blocks
	idleTimer        *time.Timer   // closes the connection after IdleTimeout; guarded by callPools.mu
	readDone         chan struct{} // closed when the reader exits
	err              error         // the reader's error; set before readDone is closed
}

// newCallConn wraps conn and starts its reader goroutine. It returns nil if the transport is closed.
func (t *Transport) newCallConn(pool *callPool, conn *Conn) *callConn {
	c := &callConn{Conn: conn, pool: pool, maxBytes: t.cfg.MaxCallBytes, responses: make(chan response, 1), readDone: make(chan struct{})}
	ok := t.startGoroutine(func() {
		c.err = c.readResponses()
		close(c.readDone)
		t.calls.removeIdle(c)
		_ = c.Close() // the connection has already failed, so a close error adds nothing
	})
	if !ok {
		return nil
	}
	return c
}

func (c *callConn) readResponses() error {
	for {
		r, err := readResponse(c, c.maxBytes)
		if err != nil {
			return err
		}
		if !c.awaitingResponse.CompareAndSwap(true, false) {
			return fmt.Errorf("%w: unsolicited response", ErrProtocol)
		}
		c.responses <- r
	}
}

// roundTrip sends a call and waits for the response. If sent is false, the call was not executed. After an error the
// connection is closed.
func (c *callConn) roundTrip(ctx context.Context, r *request) (reply *response, sent bool, err error) {
	c.awaitingResponse.Store(true)
	stop := context.AfterFunc(ctx, c.abort)
	defer func() {
		if !stop() && err == nil {
			// The context ended as the response arrived. The response is valid, but the connection is unusable.
			c.abort()
		}
		if err != nil {
			_ = c.Close() // report the call's error instead of a close error
		}
	}()
	if err := writeFrame(c, r.encode(), r.attachment); err != nil {
		return nil, false, causeOr(ctx, err)
	}
	select {
	case a := <-c.responses:
		return &a, true, nil
	case <-c.readDone:
	}
	select {
	case a := <-c.responses: // a response may have arrived just before the connection closed
		return &a, true, nil
	default:
		return nil, true, causeOr(ctx, c.err)
	}
}

// causeOr returns the cause of ctx if ctx has ended, and err otherwise.
func causeOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
