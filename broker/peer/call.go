package peer

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Call sends req to a node as JSON and decodes the response into resp, unless resp is nil. An error response is
// returned as an *Error. The errors documented at Dial mean that the call was not executed. Other transport errors wrap
// ErrUnanswered or ErrTooLarge. If ctx has no deadline, Config.CallTimeout applies.
func (t *Transport) Call(ctx context.Context, node, method string, req, resp any) error {
	// The prefix keeps pool keys for nodes distinct from those for addresses, which contain no space.
	return t.call(ctx, "node "+node, method, req, resp, func(ctx context.Context) (*Conn, error) {
		return t.dialNode(ctx, node, KindCall, "")
	})
}

// CallAddr is like Call but accepts any node at addr.
func (t *Transport) CallAddr(ctx context.Context, addr, method string, req, resp any) error {
	return t.call(ctx, addr, method, req, resp, func(ctx context.Context) (*Conn, error) {
		return t.dial(ctx, addr, "", KindCall, "")
	})
}

func (t *Transport) call(ctx context.Context, dest, method string, req, resp any, dial func(context.Context) (*Conn, error)) error {
	body, attachment, err := marshalBody(req)
	if err != nil {
		return fmt.Errorf("peer: call %s: request: %w", method, err)
	}
	if size := len(body) + len(attachment); size > t.cfg.MaxCallBytes || len(method) > maxMethodBytes {
		return fmt.Errorf("peer: call %s: %w: %d bytes", method, ErrTooLarge, size)
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.cfg.CallTimeout)
		defer cancel()
	}

	pool, err := t.calls.acquire(ctx, dest, t.cfg.MaxCallsPerPeer)
	if err != nil {
		return fmt.Errorf("peer: call %s to %s: %w", method, dest, err)
	}
	defer t.calls.release(pool)
	reply, err := t.roundTrip(ctx, pool, method, body, attachment, dial)
	if err != nil {
		return fmt.Errorf("peer: call %s to %s: %w", method, dest, err)
	}
	return reply.decode(resp)
}

// roundTrip sends the call on an idle or new connection. It retries only if an idle connection fails before sending.
func (t *Transport) roundTrip(
	ctx context.Context, pool *callPool, method string, body, attachment []byte, dial func(context.Context) (*Conn, error),
) (*response, error) {
	deadline, _ := ctx.Deadline()
	for {
		c := t.calls.takeIdle(pool)
		fresh := c == nil
		if fresh {
			conn, err := dial(ctx)
			if err != nil {
				return nil, err
			}
			if c = t.newCallConn(pool, conn); c == nil {
				return nil, errors.Join(ErrClosed, conn.Close())
			}
		}
		r := request{timeout: time.Until(deadline), method: method, body: body, attachment: attachment}
		reply, sent, err := c.roundTrip(ctx, &r)
		switch {
		case err == nil:
			t.calls.putIdle(c, t.cfg.IdleTimeout)
			return reply, nil
		case errors.Is(err, ErrTooLarge), sent:
			if !errors.Is(ctx.Err(), context.Canceled) { // the deadline counts, because a call has no other timeout
				t.calls.closeIdle(pool)
			}
			return nil, fmt.Errorf("%w: %w", ErrUnanswered, err)
		case ctx.Err() != nil || fresh:
			return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		// The idle connection was dead and nothing was sent, so retry on another one.
	}
}
