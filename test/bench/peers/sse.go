package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sseMarker occurs once in each record and nowhere else. Subscribers count markers instead of parsing events, so
	// that receiving costs the same with both servers.
	sseMarker = "~"
	// sseBatch is the number of records in a saturating publish. Two batches are in flight.
	sseBatch = 64
	// stallBytes is the volume needed to stall a subscriber. It is several times the capacity of the socket buffers.
	stallBytes = 1 << 20
	sseDialers = 8
)

var _ = register("sse", func(f *flag.FlagSet) scenario {
	felix := f.String("felix", "", "path of the felix binary; if empty, centrifuge is measured")
	fanout := f.Int("fanout", 1000, "number of subscribers that read, each on its own connection")
	stalled := f.Int("stalled", 0, "number of additional subscribers that do not read")
	rate := f.Int("rate", 0, "records per second; 0 saturates the subscribers")
	delay := f.Duration("write-delay", 0, "time for which centrifuge collects messages for one write")
	webSocket := f.Bool("websocket", false, "subscribe to Felix over WebSockets")
	compress := f.Bool("compress", false, "enable Felix's delivery compression, and require it")
	return func(ctx context.Context, o options) (metrics, error) {
		l := &sseLoad{options: o, server: sseServer{subcommand: []string{centrifugeCommand, "--write-delay", delay.String()}}, rate: *rate, received: make([]atomic.Int64, *fanout)}
		kind := pageKind{webSocket: *webSocket, compressed: *compress}
		if kind != (pageKind{}) && *felix == "" {
			return nil, errors.New("--websocket and --compress require --felix")
		}
		l.server.compression = *compress
		var readers sync.WaitGroup
		defer readers.Wait()
		defer l.server.stop()
		if err := l.server.start(ctx, o.dir, *felix); err != nil {
			return nil, err
		}
		conns, err := l.subscribe(ctx, kind, *fanout)
		if err != nil {
			return nil, err
		}
		for i, conn := range conns {
			readers.Go(func() { l.countDeliveries(conn, &l.received[i]) })
		}
		if err := l.publishFor(ctx, o.warmup); err != nil {
			return nil, err
		}
		if *stalled > 0 {
			return l.measureStall(ctx, *stalled)
		}
		return l.measure(ctx)
	}
})

type sseLoad struct {
	options
	server       sseServer
	rate         int
	query        func(subscriber int) string // nil if subscriptions have no parameters
	published    int64
	received     []atomic.Int64
	disconnected atomic.Bool
}

// subscribe returns the event streams of n confirmed subscriptions.
func (l *sseLoad) subscribe(ctx context.Context, kind pageKind, n int) ([]io.Reader, error) {
	streams := make([]io.Reader, n)
	if kind == (pageKind{}) {
		conns, err := l.connect(ctx, n)
		for i, conn := range conns {
			streams[i] = conn
		}
		return streams, err
	}
	return streams, inParallel(sseDialers, func(worker int) error {
		for i := worker; i < n; i += sseDialers {
			p, err := l.server.connectPage(ctx, kind, new(atomic.Int64))
			if err != nil {
				return err
			}
			if streams[i], err = p.subscribe("", 0); err != nil {
				return err
			}
			if _, err := io.ReadFull(streams[i], make([]byte, 1)); err != nil {
				return fmt.Errorf("subscribe: %w", err)
			}
		}
		return nil
	})
}

// connect opens n subscriptions and waits for the first event on each, which confirms the subscription.
func (l *sseLoad) connect(ctx context.Context, n int) ([]net.Conn, error) {
	s, conns := &l.server, make([]net.Conn, n)
	return conns, inParallel(sseDialers, func(worker int) (err error) {
		head := make([]byte, 4<<10)
		for i := worker; i < n && err == nil; i += sseDialers {
			if conns[i], err = s.dial(ctx); err != nil {
				return err
			}
			path := s.subscribePath
			if l.query != nil {
				path += l.query(i)
			}
			_, err = fmt.Fprintf(conns[i], "GET %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n\r\n", path, s.addr, s.token)
			for have := 0; err == nil && !bytes.Contains(head[:have], []byte("data: ")); {
				var read int
				read, err = conns[i].Read(head[have:])
				if have += read; err == nil && (have == len(head) || !bytes.HasPrefix(head, []byte("HTTP/1.1 200"))) {
					err = fmt.Errorf("subscribe: %q", head[:have])
				}
			}
		}
		return err
	})
}

func (l *sseLoad) countDeliveries(conn io.Reader, received *atomic.Int64) {
	defer l.disconnected.Store(true)
	buf := make([]byte, 8<<10)
	for {
		n, err := conn.Read(buf)
		if received.Add(int64(bytes.Count(buf[:n], []byte(sseMarker)))); err != nil {
			return
		}
	}
}

// awaitDeliveries waits until every subscriber has received n records. A disconnect or a duplicate is an error.
func (l *sseLoad) awaitDeliveries(n int64) error {
	for i := range l.received {
		r := &l.received[i]
		if err := pollUntil("deliveries", func() bool { return r.Load() >= n || l.disconnected.Load() }); err != nil {
			return err
		}
		if l.disconnected.Load() || r.Load() > l.published {
			return errors.New("a subscriber was disconnected or received a duplicate")
		}
	}
	return nil
}

// publishFor publishes for the duration d, and at least one batch. It returns when all records are delivered.
func (l *sseLoad) publishFor(ctx context.Context, d time.Duration) error {
	batch := sseBatch
	if l.rate > 0 {
		batch = 1
	}
	record := `"` + strings.Repeat("x", max(l.size-3, 0)) + sseMarker + "\"\n" // centrifuge requires JSON
	body := slices.Repeat([]byte(record), batch)
	for i, start := 1, time.Now(); i == 1 || time.Since(start) < d; i++ {
		if err := l.server.post(ctx, "https://"+l.server.addr+l.server.publishPath, "application/x-ndjson", body); err != nil {
			return err
		}
		if l.published += int64(batch); l.rate > 0 {
			time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(l.rate))))
		} else if err := l.awaitDeliveries(l.published - sseBatch); err != nil {
			return err
		}
	}
	return l.awaitDeliveries(l.published)
}

func (l *sseLoad) measure(ctx context.Context) (metrics, error) {
	first := l.published
	before, beforeErr := l.server.usage()
	err := l.publishFor(ctx, l.duration)
	after, afterErr := l.server.usage()
	deliveries := float64(l.published-first) * float64(len(l.received))
	return metrics{
		"msgs_per_s": deliveries / after.At.Sub(before.At).Seconds(), "broker_rss_bytes": float64(after.RSS),
		"broker_cpu_s_per_mdeliveries": (after.CPU - before.CPU).Seconds() * 1e6 / deliveries,
	}, errors.Join(err, beforeErr, afterErr)
}

// measureStall compares the delivery rate while n subscribers are stalled with the mean of the rates before and after.
func (l *sseLoad) measureStall(ctx context.Context, n int) (metrics, error) {
	before, err := l.measure(ctx)
	if err != nil {
		return nil, err
	}
	stalled, err := l.connect(ctx, n)
	for full := l.published + int64(stallBytes/l.size); err == nil && l.published < full; {
		err = l.publishFor(ctx, 0)
	}
	if err != nil {
		return nil, err
	}
	during, duringErr := l.measure(ctx)
	for _, conn := range stalled {
		_ = conn.Close() // the server may already have closed the stalled connection
	}
	after, err := l.measure(ctx)
	during["slow.healthy_rate_kept"] = 2 * during["msgs_per_s"] / (before["msgs_per_s"] + after["msgs_per_s"])
	return during, errors.Join(duringErr, err)
}

func pollUntil(description string, done func() bool) error {
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out waiting for %s", description)
		}
	}
	return nil
}
