//go:build chaos

package process

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gobwas/ws"
	"github.com/twmb/franz-go/pkg/kerr"

	"felix.dev/felix/broker"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/chaoskit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/workload"
	"felix.dev/felix/internal/testkit/wstest"
)

const stalledStream = "stalled"

// subscriberHost is the network of one subscriber. Its sockets close when ctx ends.
type subscriberHost struct {
	ctx          context.Context
	ip           net.IP
	receiveBytes int          // size of a TCP socket's receive buffer, or 0 for the default
	readable     atomic.Int64 // bytes that the host reads from TCP sockets before it stalls
}

func (*subscriberHost) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

func (h *subscriberHost) ListenPacket(string) (net.PacketConn, error) {
	return net.ListenUDP("udp", &net.UDPAddr{IP: h.ip})
}

func (h *subscriberHost) DialContext(ctx context.Context, protocol, addr string) (net.Conn, error) {
	var d net.Dialer
	if protocol != "tcp" {
		return d.DialContext(ctx, protocol, addr)
	}
	if d.LocalAddr = (&net.TCPAddr{IP: h.ip}); h.receiveBytes > 0 {
		d.Control = func(_, _ string, raw syscall.RawConn) (err error) {
			controlErr := raw.Control(func(fd uintptr) {
				err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, h.receiveBytes)
			})
			return errors.Join(controlErr, err)
		}
	}
	conn, err := d.DialContext(ctx, protocol, addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(h.ctx, func() { _ = conn.Close() })
	return stallingConn{conn, h}, nil
}

type stallingConn struct {
	net.Conn
	host *subscriberHost
}

func (c stallingConn) Read(p []byte) (int, error) {
	if c.host.readable.Load() <= 0 {
		<-c.host.ctx.Done()
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Read(p)
	c.host.readable.Add(-int64(n))
	return n, err
}

// nextOffset returns the offset of a subscriber's next record.
type nextOffset func() (uint64, error)

// endpoints subscribes to stalledStream over each protocol.
type endpoints struct {
	broker broker.Config
	client client.Config
	tls    *tls.Config
}

func (e *endpoints) subscribe(protocol string, h *subscriberHost, from uint64) (nextOffset, error) {
	path := fmt.Sprintf("/v1/streams/%s/%s/%s/events?format=json&from=%d", chaoskit.Tenant, workload.Namespace, stalledStream, from)
	switch protocol {
	case "websocket":
		return e.overWebSocket(h, path)
	case "sse":
		return e.overSSE(h, path)
	case "kafka":
		return e.overKafka(h, int64(from))
	}
	cfg := e.client
	cfg.Transport, cfg.Network = client.Transport(protocol), h
	if protocol == "quic" && h.receiveBytes > 0 {
		cfg.StreamWindow = 32 << 10 // the test's own process stores this much for each subscriber
	}
	cl, err := client.Dial(h.ctx, cfg)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(h.ctx, func() { _ = cl.Close() })
	sub, err := cl.Subscribe(h.ctx, workload.Stream(stalledStream), client.SubscribeConfig{Start: client.At(from), NoReconnect: true})
	return func() (uint64, error) {
		event, err := sub.Next(h.ctx)
		return event.Offset, err
	}, err
}

func (e *endpoints) dialTLS(h *subscriberHost, addr string) (net.Conn, error) {
	conn, err := h.DialContext(h.ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return tls.Client(conn, e.tls), nil
}

func (e *endpoints) overWebSocket(h *subscriberHost, path string) (nextOffset, error) {
	c, err := wstest.Dial(h.ctx, ws.Dialer{NetDial: h.DialContext, TLSConfig: e.tls}, "wss://"+e.broker.HTTP.Listen, nil)
	if err != nil {
		return nil, err
	}
	if end := c.Authenticate(chaoskit.Tenant, e.client.Token); end.Status != http.StatusOK {
		return nil, fmt.Errorf("authenticate: %+v", end)
	}
	return eventOffsets(c.Start(wstest.Request{Op: http.MethodGet, Path: path}))
}

func (e *endpoints) overSSE(h *subscriberHost, path string) (nextOffset, error) {
	conn, err := e.dialTLS(h, e.broker.HTTP.Listen)
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", path, e.client.Token); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the host closes the connection
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return eventOffsets(response.Body)
}

// eventOffsets reads the start event of an event stream.
func eventOffsets(body io.Reader) (nextOffset, error) {
	events := ssetest.NewReader(body)
	_, err := events.Next()
	return func() (uint64, error) {
		event, err := events.Next()
		if err != nil {
			return 0, err
		}
		var record struct{ Offset *uint64 }
		if json.Unmarshal([]byte(event.Data), &record) != nil || record.Offset == nil {
			return 0, fmt.Errorf("got the event %s %.200s, want a record", event.Type, event.Data)
		}
		return *record.Offset, nil
	}, err
}

func (e *endpoints) overKafka(h *subscriberHost, offset int64) (nextOffset, error) {
	c := &kafkatest.Client{User: chaoskit.Tenant, Token: e.client.Token}
	c.Dial = func(context.Context) (net.Conn, error) { return e.dialTLS(h, e.broker.Kafka.Listen) }
	partition := kafkatest.Partition{Topic: stalledStream}
	_, err := c.ListOffset(h.ctx, partition, kafkatest.Latest)
	var records []kafkatest.Record
	return func() (_ uint64, err error) {
		for len(records) == 0 {
			if records, _, err = c.Fetch(h.ctx, partition, offset, 10*time.Second); err == nil {
				continue
			}
			if _, isCode := errors.AsType[*kerr.Error](err); !isCode || !kafkatest.Retriable(err) {
				return 0, err
			}
			pauseFor(h.ctx, 500*time.Millisecond)
		}
		offset, records = records[0].Offset+1, records[1:]
		return uint64(offset - 1), nil
	}, err
}
