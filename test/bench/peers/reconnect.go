package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"time"

	"github.com/nats-io/nats.go"
)

// The reconnect scenario restarts the server and measures the time until every subscriber has received a new record.
var _ = register("reconnect", func(f *flag.FlagSet) scenario {
	fanout := f.Uint("fanout", 1000, "number of subscribers")
	return func(ctx context.Context, o options) (_ metrics, err error) {
		srv, err := startServer()
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, srv.stop()) }()
		l := &fanoutLoad{options: o, fanout: int(*fanout)}
		resubscribed := make(chan error, l.fanout)
		// Like Felix's client, the subscribers resume TLS sessions and retry sooner than the NATS default of 2 s.
		err = l.subscribe(srv, func(c *nats.Options) error {
			c.AllowReconnect, c.MaxReconnect, c.ReconnectWait, c.ReconnectJitterTLS = true, -1, 100*time.Millisecond, time.Second
			c.TLSConfig = c.TLSConfig.Clone()
			c.TLSConfig.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			c.ReconnectedCB = func(conn *nats.Conn) { resubscribed <- conn.FlushTimeout(timeout) }
			return nil
		})
		if err != nil {
			return nil, err
		}
		return srv.measure(request{Restart: true}, func() (int, error) {
			// Wait until every subscriber has resubscribed, because core NATS does not deliver records published
			// earlier.
			for range l.fanout {
				select {
				case err := <-resubscribed:
					if err != nil {
						return 0, err
					}
				case <-ctx.Done():
					return 0, ctx.Err()
				}
			}
			conn, err := srv.connect()
			if err != nil {
				return 0, err
			}
			return l.fanout, errors.Join(conn.Publish(subject, o.payload()), l.awaitDeliveries(1))
		})
	}
})
