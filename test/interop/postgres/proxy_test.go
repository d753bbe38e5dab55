package postgres

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// proxy forwards between a broker and its database, and can withhold responses.
type proxy struct {
	l    net.Listener
	to   atomic.Pointer[string] // target of new connections
	wait sync.WaitGroup

	uploadLimit atomic.Int64 // if not 0, a connection stalls once it has sent this many bytes

	mu    sync.Mutex
	keeps bool
	loses string // a connection gets no more responses after a statement with this text
	conns []net.Conn
}

func startProxy(t *testing.T, to string) *proxy {
	t.Helper()
	var lc net.ListenConfig
	l, err := lc.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{l: l}
	p.to.Store(&to)
	p.wait.Go(p.run)
	t.Cleanup(func() {
		_ = l.Close()
		p.cut()
		p.wait.Wait()
	})
	return p
}

func (p *proxy) run() {
	for {
		c, err := p.l.Accept()
		if err != nil {
			return
		}
		s, err := net.Dial("tcp", *p.to.Load())
		if err != nil {
			_ = c.Close()
			continue
		}
		p.mu.Lock()
		p.conns = append(p.conns, c, s)
		p.mu.Unlock()
		lost := new(atomic.Bool)
		p.wait.Go(func() {
			var sent int64
			pass(s, c, func(b []byte) bool {
				if p.isLost(b) {
					lost.Store(true)
				}
				sent += int64(len(b))
				limit := p.uploadLimit.Load()
				return limit == 0 || sent <= limit
			})
		})
		p.wait.Go(func() { pass(c, s, func([]byte) bool { return !lost.Load() && p.answers() }) })
	}
}

// pass copies the data that passes accepts until either side closes.
func pass(to, from net.Conn, passes func([]byte) bool) {
	defer func() { _, _ = to.Close(), from.Close() }()
	b := make([]byte, 32<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		if passes(b[:n]) {
			if _, err := to.Write(b[:n]); err != nil && err != io.ErrShortWrite { //nolint:errorlint // not wrapped
				return
			}
		}
	}
}

func (p *proxy) answers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.keeps
}

func (p *proxy) isLost(statement []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loses != "" && bytes.Contains(statement, []byte(p.loses))
}

// dropResponsesTo drops the responses to connections that send a statement containing text. An empty text disables it.
func (p *proxy) dropResponsesTo(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loses = text
}

// withhold sets whether responses are withheld.
func (p *proxy) withhold(keeps bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keeps = keeps
}

// cut closes all connections.
func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}
