package peer

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/peer/pki"
)

// waitTimeout limits the wait for an expected event.
const waitTimeout = time.Minute

// testCluster is a cluster's CA and the addresses of its nodes.
type testCluster struct {
	t    *testing.T
	ca   string
	mu   sync.Mutex
	addr map[string]string
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	d := &testCluster{t: t, ca: t.TempDir(), addr: map[string]string{}}
	if err := pki.CreateCA(d.ca, time.Now()); err != nil {
		t.Fatal(err)
	}
	return d
}

// certify issues a certificate for name.
func (d *testCluster) certify(name string) *pki.Files {
	d.t.Helper()
	dir := filepath.Join(d.t.TempDir(), "certs")
	if err := pki.Issue(d.ca, dir, name, time.Now()); err != nil {
		d.t.Fatal(err)
	}
	return open(d.t, dir)
}

func open(t *testing.T, dir string) *pki.Files {
	t.Helper()
	f, err := pki.Open(pki.In(dir), nil)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (d *testCluster) resolve(node string) (string, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	addr, ok := d.addr[node]
	return addr, ok
}

func (d *testCluster) setAddr(node, addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addr[node] = addr
}

// config returns the configuration of a node with its own certificate.
func (d *testCluster) config(node string) Config {
	files := d.certify(node)
	return Config{
		NodeID: node, Listen: "127.0.0.1:0", Certificate: files.Certificate, CAs: files.CAs, Resolve: d.resolve,
		Cluster: func() string { return "c1" },
	}
}

// node starts a transport and registers its address.
func (d *testCluster) node(node string, change ...func(*Config)) *Transport {
	d.t.Helper()
	cfg := d.config(node)
	for _, c := range change {
		c(&cfg)
	}
	t := d.listen(cfg)
	t.Serve()
	return t
}

func (d *testCluster) listen(cfg Config) *Transport {
	d.t.Helper()
	t, err := Listen(d.t.Context(), cfg)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() {
		if err := t.Close(); err != nil {
			d.t.Errorf("close %s: %v", cfg.NodeID, err)
		}
	})
	d.setAddr(cfg.NodeID, t.Addr().String())
	return t
}

// echo writes back everything that it reads.
func echo(_ context.Context, c *Conn) {
	defer c.Close()
	_, _ = io.Copy(c, c)
}

// logBuffer collects log output and is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func connCount(t *Transport) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.conns) + t.incomingCount + len(t.incomingByNode) + len(t.handshakes)
}

func connsOf(t *Transport) (conns []*Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.conns {
		conns = append(conns, c)
	}
	return conns
}

// wantEnd waits for the peer to close the connection, and returns the bytes received until then.
func wantEnd(t *testing.T, c net.Conn) []byte {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(c)
	if isTimeout(err) {
		t.Error("the connection stays open")
	}
	return text
}

// send ignores write errors, because the peer may close the connection first.
func send(c net.Conn, text string) { _, _ = io.WriteString(c, text) }
