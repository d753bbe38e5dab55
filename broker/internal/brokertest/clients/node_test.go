package clients

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/broker/wire/frameio"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// node is a broker observed from outside, through QUIC, HTTP, metrics and its log. Its streams are stored on a disk
// with fault injection.
type node struct {
	t      *testing.T
	broker *broker.Broker
	dir    string
	disk   *faultfs.FS
	reg    *prometheus.Registry
	log    *logRecorder
	key    auth.SigningKey
	token  string
	once   sync.Once

	fresh series       // the scrape taken immediately after the start
	note  func(series) // called with each scrape, if not nil
}

func startNode(t *testing.T, change ...func(*broker.Config)) *node {
	t.Helper()
	dir := t.TempDir()
	n := &node{t: t, dir: dir, disk: faultfs.New(1), reg: prometheus.NewRegistry(), log: &logRecorder{}}
	cfg := broker.Config{
		DataDir: dir, Dev: true, Listen: "127.0.0.1:0", Admin: broker.Admin{Listen: "127.0.0.1:0"},
		Streams: broker.StreamDefaults{SegmentBytes: 64 << 10, TailBytes: 64 << 10},
		FS:      n.disk, Registry: n.reg, Log: slog.New(n.log), Version: "v1",
	}
	for _, f := range change {
		f(&cfg)
	}
	var err error
	if n.broker, err = broker.Start(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.stop)
	if n.key, err = auth.LoadKey(vfs.OS, filepath.Join(dir, "dev", "key.pem")); err != nil {
		t.Fatal(err)
	}
	token, err := os.ReadFile(filepath.Join(dir, "dev", "token"))
	if err != nil {
		t.Fatal(err)
	}
	n.token = strings.TrimSpace(string(token))
	n.fresh = n.scrape()
	return n
}

// stop shuts the broker down and ignores errors from a failing disk.
func (n *node) stop() {
	n.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Timeout)
		defer cancel()
		if err := n.broker.Shutdown(ctx); err != nil {
			n.t.Logf("shut down: %v", err)
		}
	})
}

func (n *node) ctx() context.Context {
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.Timeout)
	n.t.Cleanup(cancel)
	return ctx
}

// dial connects a client with a small receive window.
func (n *node) dial() *client.Client {
	n.t.Helper()
	c, err := client.Dial(n.ctx(), client.Config{
		Addrs: []string{n.broker.Addr().String()}, Tenant: simcluster.Tenant, Token: n.token, CAFile: n.broker.CAFile(),
		StreamWindow: 16 << 10, DialTimeout: testkit.Timeout, IdleTimeout: 30 * time.Second,
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (n *node) http() *admin.Client {
	return &admin.Client{
		BaseURL: "http://" + n.broker.AdminAddr().String(), Token: n.token,
		HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
	}
}

func (n *node) create(name string, change ...func(*admin.StreamSpec)) {
	n.t.Helper()
	spec := admin.StreamSpec{Name: brokertest.Named(name)}
	for _, f := range change {
		f(&spec)
	}
	if _, _, err := n.http().CreateStream(n.ctx(), spec, ""); err != nil {
		n.t.Fatal(err)
	}
}

func queue(entries int, onFull string) func(*admin.StreamSpec) {
	return func(s *admin.StreamSpec) { s.Queue = admin.Queue{Entries: entries, OnFull: onFull} }
}

// publish publishes records of 4 KiB one by one.
func (n *node) publish(c *client.Client, stream string, records int) {
	n.t.Helper()
	payload := make([]byte, 4<<10)
	for range records {
		if _, err := c.Publish(n.ctx(), brokertest.StreamOf(stream), client.Message{Payload: payload}); err != nil {
			n.t.Fatal(err)
		}
	}
}

func (n *node) subscribe(c *client.Client, stream string, start client.Start) *client.Subscription {
	n.t.Helper()
	s, err := c.Subscribe(n.ctx(), brokertest.StreamOf(stream), client.SubscribeConfig{Start: start, NoReconnect: true})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = s.Close() })
	return s
}

// readToEnd reads until the subscription ends and returns its error.
func (n *node) readToEnd(s *client.Subscription) error {
	n.t.Helper()
	ctx := n.ctx()
	for {
		if _, err := s.Next(ctx); err != nil {
			if ctx.Err() != nil {
				n.t.Fatal("the subscription does not end")
			}
			return err
		}
	}
}

// subscriptions returns a stream's subscriptions, with the largest lag first.
func (n *node) subscriptions(stream string) []admin.Subscription {
	n.t.Helper()
	l, err := n.http().Subscriptions(n.ctx(), admin.SubscriptionQuery{Stream: brokertest.Named(stream), Sort: admin.SortLag})
	if err != nil {
		n.t.Fatal(err)
	}
	return l.Subscriptions
}

// stateOf returns the state of a stream's only subscription.
func (n *node) stateOf(stream string) string {
	n.t.Helper()
	l := n.subscriptions(stream)
	if len(l) != 1 {
		n.t.Fatalf("%d readers of %s", len(l), stream)
	}
	return l[0].State
}

// logRecorder records log lines at level info and above.
type logRecorder struct {
	mu    sync.Mutex
	lines []string
}

func (*logRecorder) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (l *logRecorder) WithGroup(string) slog.Handler              { return l }

// WithAttrs implements slog.Handler.
func (l *logRecorder) WithAttrs(attrs []slog.Attr) slog.Handler { return &withAttrs{l, attrs} }

// Handle implements slog.Handler.
func (l *logRecorder) Handle(_ context.Context, r slog.Record) error {
	line := r.Level.String() + " " + r.Message
	r.Attrs(func(a slog.Attr) bool { line += fmt.Sprintf(" %s=%v", a.Key, a.Value); return true })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line)
	return nil
}

// with returns the lines that contain all of texts.
func (l *logRecorder) with(texts ...string) (out []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if !slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(line, s) }) {
			out = append(out, line)
		}
	}
	return out
}

type withAttrs struct {
	*logRecorder
	attrs []slog.Attr
}

// Handle implements slog.Handler.
func (w *withAttrs) Handle(ctx context.Context, r slog.Record) error {
	r = r.Clone()
	r.AddAttrs(w.attrs...)
	return w.logRecorder.Handle(ctx, r)
}

// peer is a raw connection, for sending frames that the client library would not.
type peer struct {
	t    *testing.T
	conn *quic.Conn
}

func (n *node) tryPeer(protos ...string) (*peer, error) {
	conn, err := quic.DialAddr(n.ctx(), n.broker.Addr().String(),
		&tls.Config{InsecureSkipVerify: true, NextProtos: protos, MinVersion: tls.VersionTLS13}, &quic.Config{})
	if err != nil {
		return nil, err
	}
	n.t.Cleanup(func() { _ = conn.CloseWithError(0, "") })
	return &peer{n.t, conn}, nil
}

func (n *node) peer() *peer {
	n.t.Helper()
	p, err := n.tryPeer("felix/1")
	if err != nil {
		n.t.Fatal(err)
	}
	return p
}

// session is a client's QUIC stream.
type session struct {
	t      *testing.T
	s      *quic.Stream
	frames *frameio.Reader
	id     uint64
}

func (p *peer) open(first []byte) *session {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), testkit.Timeout)
	defer cancel()
	s, err := p.conn.OpenStreamSync(ctx)
	if err != nil {
		p.t.Fatal(err)
	}
	k := &session{t: p.t, s: s, frames: frameio.NewReader(s, 0)}
	k.frames.SetLimit(wire.MaxPayload)
	k.write(first)
	return k
}

// auth opens a stream, authenticates and returns the broker's response.
func (p *peer) auth(of, token string) (*session, wire.Message) {
	p.t.Helper()
	flags := wire.StandaloneFlags | wire.IdempotentFlags
	k := p.open(wire.AppendMessage(nil, &wire.Auth{
		TenantID: of, Token: token, ClientFlags: &flags, ClientFeatures: wire.StandaloneFeatures | wire.FeatureErrorCodes,
	}))
	_, m := k.next()
	return k, m
}

func (p *peer) session(token string) *session {
	p.t.Helper()
	k, m := p.auth(simcluster.Tenant, token)
	if _, ok := m.(*wire.AuthOK); !ok {
		p.t.Fatalf("auth: got %+v", m)
	}
	return k
}

func (k *session) write(b []byte) {
	k.t.Helper()
	_ = k.s.SetWriteDeadline(time.Now().Add(testkit.Timeout))
	if _, err := k.s.Write(b); err != nil {
		k.t.Fatalf("write: %v", err)
	}
}

// next reads an ack or a message.
func (k *session) next() (*wire.Ack, wire.Message) {
	k.t.Helper()
	_ = k.s.SetReadDeadline(time.Now().Add(testkit.Timeout))
	h, err := k.frames.Next()
	if err != nil {
		k.t.Fatalf("read frame: %v", err)
	}
	b, err := k.frames.Payload(h, nil)
	if err != nil {
		k.t.Fatalf("read payload: %v", err)
	}
	if h.Flags.Has(wire.FlagAck) {
		a, err := wire.DecodeAck(h.Flags, b)
		if err != nil {
			k.t.Fatal(err)
		}
		return &a, nil
	}
	m, err := wire.DecodeMessage(b)
	if err != nil {
		k.t.Fatal(err)
	}
	return nil, m
}

// send publishes one record of size bytes; a negative size is an empty batch.
func (k *session) send(stream string, size int, change ...func(*wire.Publish)) {
	k.t.Helper()
	k.id++
	p := &wire.Publish{
		Acked: true, RequestID: k.id, AckMode: wire.AckPerBatch,
		Tenant: []byte(simcluster.Tenant), Namespace: []byte("default"), Stream: []byte(stream),
	}
	if size >= 0 {
		p.Records = wire.Records{Count: 1, Bytes: wire.AppendRecord(nil, make([]byte, size))}
	}
	for _, f := range change {
		f(p)
	}
	k.write(wire.AppendPublish(nil, p))
}

// outcome returns the result of the next publish response.
func (k *session) outcome() string {
	k.t.Helper()
	switch a, m := k.next(); {
	case a != nil && a.OK:
		return "ok"
	case a != nil:
		return a.Code.String()
	default:
		if _, ok := m.(*wire.PublishRefused); !ok {
			k.t.Fatalf("got %+v", m)
		}
		return "refused"
	}
}

// try publishes one small record and returns the outcome.
func (k *session) try(stream string, change ...func(*wire.Publish)) string {
	k.t.Helper()
	k.send(stream, 100, change...)
	return k.outcome()
}
