package pglog

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/jackc/pgx/v5"
)

// After listenerIdle without a notification, the listener pings the server, because a dead connection is otherwise not
// detected.
const (
	quiet     = 30 * time.Second
	pingAfter = 5 * time.Second
)

// listen passes notifications to the tailers until ctx ends. After a failure it reconnects with exponential backoff,
// and the tailers rely on polling meanwhile.
func (d *database) listen(ctx context.Context) {
	r := newBackoff(maxListenBackoff)
	d.deaf.Store(&lastError{errNotYet})
	for {
		p := d.pool.Load()
		if p == nil {
			if sleep(ctx, firstBackoff, d.ear) {
				return
			}
			continue
		}
		err := d.hear(ctx, p, r)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errOther) {
			continue
		}
		d.remember(&d.deaf, err, "database notifications are unavailable, falling back to polling", "")
		if sleep(ctx, r.NextBackOff(), d.ear) {
			return
		}
	}
}

// errPoolChanged ends a listener connection when the pool is replaced.
var errOther = errors.New("pglog: the DSN file has changed")

// listenOnce opens a connection and receives notifications until it fails or the pool is replaced.
func (d *database) hear(ctx context.Context, p *pool, r backoff.BackOff) error {
	cfg := p.Config().ConnConfig
	cfg.OnNotification = nil              // selects pgx's buffer
	c, err := pgx.ConnectConfig(ctx, cfg) // cfg.ConnectTimeout limits the attempt at each address
	if err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = c.Close(closing)
	}()
	starting, cancel := context.WithTimeout(ctx, p.checkTimeout)
	defer cancel()
	if err := p.probe(starting, c); err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	if _, err := c.Exec(starting, "LISTEN felix"); err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	d.cfg.Metrics.Listeners.Inc()
	defer d.cfg.Metrics.Listeners.Dec()
	r.Reset()
	d.remember(&d.deaf, nil, "", "listening for database notifications")
	d.wakeAll() // notifications sent before LISTEN were missed
	hearing, end := context.WithCancelCause(ctx)
	defer end(nil)
	d.tasks.Go(func() {
		select {
		case <-d.ear:
			end(errOther)
		case <-hearing.Done():
		}
	})
	for {
		if err := d.hearOne(hearing, c); err != nil {
			return err
		}
	}
}

// receiveNotification handles one notification, or pings the server after listenerIdle.
func (d *database) hearOne(ctx context.Context, c *pgx.Conn) error {
	waiting, cancel := context.WithTimeout(ctx, quiet)
	defer cancel()
	n, err := c.WaitForNotification(waiting)
	switch {
	case err == nil:
		d.cfg.Metrics.Hints.Inc()
		if id, err := strconv.ParseInt(n.Payload, 10, 64); err == nil {
			d.wakeStream(id)
		}
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case waiting.Err() != nil && !c.IsClosed():
		ping, cancel := context.WithTimeout(ctx, pingAfter)
		defer cancel()
		err = c.Ping(ping)
	}
	if err != nil {
		return fmt.Errorf("pglog: listen: %w", err)
	}
	return nil
}
