package pglog

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/jackc/pgx/v5"

	"felix.dev/felix/internal/base/sleep"
)

// After listenerIdle without a notification, the listener pings the server. It reconnects if there is no response
// within pingTimeout.
const (
	listenerIdle = 30 * time.Second
	pingTimeout  = 5 * time.Second
)

// listen passes notifications to the tailers until ctx ends. After a failure it reconnects with exponential backoff,
// and the tailers rely on polling meanwhile.
func (d *database) listen(ctx context.Context) {
	r := newBackoff(maxListenBackoff)
	d.listenErr.Store(&errorBox{errNotConnected})
	for {
		p := d.pool.Load()
		if p == nil {
			if sleep.UntilWoken(ctx, firstBackoff, d.poolChanged) != nil {
				return
			}
			continue
		}
		err := d.listenOnce(ctx, p, r)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errPoolChanged) || d.pool.Load() != p {
			continue
		}
		d.setError(&d.listenErr, err, "database notifications are unavailable, falling back to polling", "")
		if sleep.UntilWoken(ctx, r.NextBackOff(), d.poolChanged) != nil {
			return
		}
	}
}

// errPoolChanged ends a listener connection when the pool or its connections are replaced.
var errPoolChanged = errors.New("pglog: the pooled connections were replaced")

// listenOnce opens a connection and receives notifications until the connection fails or the pool is replaced.
func (d *database) listenOnce(ctx context.Context, p *pool, r backoff.BackOff) error {
	cfg := p.Config().ConnConfig
	configureConn(cfg, func() {})         // an idle listener times out regularly
	cfg.OnNotification = nil              // remove the pool's callback, so that pgx buffers notifications
	c, err := pgx.ConnectConfig(ctx, cfg) // cfg.ConnectTimeout limits the attempt at each address
	if err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	defer func() {
		closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		closeIfBroken(c)
		_ = c.Close(closeCtx)
	}()
	startCtx, cancel := context.WithTimeout(ctx, p.checkTimeout)
	defer cancel()
	if err := p.probeNotifications(startCtx, c); err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	if _, err := c.Exec(startCtx, "LISTEN felix"); err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	d.cfg.Metrics.Listeners.Inc()
	defer d.cfg.Metrics.Listeners.Dec()
	r.Reset()
	d.setError(&d.listenErr, nil, "", "listening for database notifications")
	d.wakeAll() // make the tailers poll, because notifications sent before LISTEN were missed
	listenCtx, end := context.WithCancelCause(ctx)
	defer end(nil)
	d.tasks.Go(func() {
		select {
		case <-d.poolChanged:
			end(errPoolChanged)
		case <-listenCtx.Done():
		}
	})
	for {
		if err := d.receiveNotification(listenCtx, c); err != nil {
			return err
		}
	}
}

// receiveNotification handles one notification, or pings the server after listenerIdle.
func (d *database) receiveNotification(ctx context.Context, c *pgx.Conn) error {
	waitCtx, cancel := context.WithTimeout(ctx, listenerIdle)
	defer cancel()
	n, err := c.WaitForNotification(waitCtx)
	switch {
	case err == nil:
		d.cfg.Metrics.Hints.Inc()
		if id, err := strconv.ParseInt(n.Payload, 10, 64); err == nil {
			d.wakeStream(id)
		}
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case waitCtx.Err() != nil && !c.IsClosed():
		ping, cancel := context.WithTimeout(ctx, pingTimeout)
		defer cancel()
		err = c.Ping(ping)
	}
	if err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	return nil
}
