package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
)

// renewEvery is the interval at which the client reads its token file and presents a new token to its brokers.
const renewEvery = time.Second

// renewTokens replaces the token before it expires and authenticates each connection with the new one. The broker then
// moves the connection's publishers and subscriptions to that token. It runs until the client is closed.
func (c *Client) renewTokens() {
	tick := time.NewTicker(renewEvery)
	defer tick.Stop()
	for {
		select {
		case <-c.life.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(c.life, c.cfg.RequestTimeout)
		token, err := c.tokens.Refresh(ctx)
		cancel()
		if err != nil && c.life.Err() == nil {
			c.log.Warn("failed to renew the token; using the previous one", "error", err)
		}
		var presenting sync.WaitGroup
		c.pool.Each(func(cn *conn, _ int) {
			if last := cn.token.Load(); token != "" && (last == nil || *last != token) {
				presenting.Go(cn.presentToken)
			}
		})
		presenting.Wait()
	}
}

func (cn *conn) presentToken() {
	ctx, cancel := cn.requestContext(cn.client.life)
	defer cancel()
	st, _, err := cn.authenticated(ctx)
	if err != nil {
		cn.client.log.Debug("failed to present a renewed token", "broker", cn.Addr, "error", err)
		return
	}
	st.drop()
}

// credentialsEnded returns the error with which a broker ended a stream whose token is no longer valid, or nil. The
// stream's unanswered publishes were not stored.
func credentialsEnded(err error) *Error {
	e, ok := errors.AsType[*Error](err)
	if ok && e.Code == wire.CodeUnauthenticated && (e.Reason == wire.ReasonTokenExpired || e.Reason == wire.ReasonKeyRemoved) {
		return e
	}
	return nil
}

// settleUnread settles the batches that the broker discarded when the stream's credentials ended. The lock is held.
func (q *publishQueue) settleUnread(ended Error) {
	if q.p.client.tokens.MayRecover(ended.Reason) {
		ended.Retry = wire.RetryNow // the next stream fetches a new token
	}
	for _, b := range q.unfinished(q.next) {
		switch {
		case !q.p.cfg.resends():
			q.finish(b, &ended)
		case b.sent == 1 && !b.numbered:
			b.sent = 0
		}
	}
}
