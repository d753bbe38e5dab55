package tcpmux

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/sync/errgroup"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
)

func TestConcurrentStreamsEchoIntact(t *testing.T) {
	for name, pair := range map[string]func(*testing.T, *Config) (*Conn, *Conn){"pipe": pipePair, "tcp": tcpPair} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig()
			cfg.MaxStreamWindow, cfg.MaxConnWindow = 1<<20, 64<<20
			client, server := pair(t, cfg)
			if tcp, ok := client.socket.Conn.(*net.TCPConn); ok {
				testkit.Must(t, tcp.SetWriteBuffer(32<<10)) // forces partial writes
			}
			var g errgroup.Group
			for i := range 2 * batchStreams {
				near, far := streamPair(t, client, server)
				source := rand.NewChaCha8([32]byte{byte(i), byte(testkit.Seed(t))})
				want := make([]byte, 512<<10)
				_, _ = source.Read(want)
				g.Go(func() error { return writeInPieces(near, want, rand.New(source)) })
				g.Go(func() error {
					_, err := io.Copy(far, far)
					return errors.Join(err, far.Close())
				})
				g.Go(func() error {
					got, err := io.ReadAll(near)
					if !bytes.Equal(got, want) {
						t.Errorf("stream %d: the echo of %d bytes differs", i, len(got))
					}
					return err
				})
			}
			testkit.Must(t, g.Wait())
			for _, c := range []*Conn{client, server} {
				c.mu.Lock()
				if len(c.streams) != 0 || c.window.unread != 0 {
					t.Errorf("%d streams and %d bytes remain", len(c.streams), c.window.unread)
				}
				c.mu.Unlock()
			}
		})
	}
}

func writeInPieces(s transport.SendStream, p []byte, r *rand.Rand) error {
	for len(p) > 0 {
		n := min(len(p), 1+r.IntN(1<<r.IntN(19)))
		if s.TryWriteAll(p[:n]) != nil {
			if _, err := s.Write(p[:n]); err != nil {
				return err
			}
		}
		p = p[n:]
	}
	return s.Close()
}

func TestStreamEndsAreDistinct(t *testing.T) {
	for name, tc := range map[string]struct {
		end  func(*Conn, transport.Stream)
		want error
	}{
		"FIN":   {func(_ *Conn, s transport.Stream) { _ = s.Close() }, nil},
		"reset": {func(_ *Conn, s transport.Stream) { s.CancelWrite(7) }, &quic.StreamError{StreamID: 1, ErrorCode: 7, Remote: true}},
		"close": {func(c *Conn, _ transport.Stream) { _ = c.CloseWithError(3, "bye") }, &quic.ApplicationError{ErrorCode: 3, Remote: true}},
		"crash": {func(c *Conn, _ transport.Stream) { _ = c.socket.Close() }, net.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			client, server := tcpPair(t, testConfig())
			w, r := streamPair(t, server, client)
			_, err := w.Write([]byte("last"))
			testkit.Must(t, err)
			server.socket.draining.Wait()
			tc.end(server, w)
			got, err := io.ReadAll(r)
			wantError(t, err, tc.want)
			if string(got) != "last" || errors.Is(err, io.EOF) {
				t.Errorf("read %q, %v", got, err)
			}
		})
	}
}

func TestServerDiscardsDataOfResetStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := pipePair(t, testConfig())
		w, r := streamPair(t, client, server)
		fill(t, w)
		w.CancelWrite(1)
		synctest.Wait()
		_, err := r.Read(make([]byte, 1))
		wantError(t, err, &quic.StreamError{ErrorCode: 1, Remote: true})
	})
}

func TestStalledStreamsBlockNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.ConnWindow += 1000
		client, server := pipePair(t, cfg)
		for range 16 {
			w, _ := streamPair(t, server, client)
			if n := fill(t, w); n != testWindow {
				t.Fatalf("a stalled stream accepted %d bytes, want %d", n, testWindow)
			}
			wantError(t, w.TryWriteAll([]byte{1}), quic.ErrWouldBlock)
			testkit.Must(t, w.SetDeadline(time.Time{}))
			go func() { _, _ = w.Write([]byte{1}) }() // blocks until the connection closes
		}
		synctest.Wait()
		if server.socket.pending != nil || len(server.queue) > 0 {
			t.Error("the sender buffers data for stalled streams")
		}
		w, r := streamPair(t, server, client)
		transfer(t, w, r, 4*testWindow)
	})
}

func TestCancelReturnsCreditAndStreamSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.ConnWindow, cfg.MaxUniStreams = testWindow, 1
		client, server := pipePair(t, cfg)
		for range 3 {
			w, err := server.OpenUniStream(t.Context())
			testkit.Must(t, err)
			if n := fill(t, w); n != testWindow {
				t.Fatalf("wrote %d bytes, want %d", n, testWindow)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err = server.OpenUniStream(ctx)
			cancel()
			wantError(t, err, context.DeadlineExceeded)
			r, err := client.AcceptUniStream(t.Context())
			testkit.Must(t, err)
			r.CancelRead(5)
			<-w.Context().Done()
			wantError(t, context.Cause(w.Context()), &quic.StreamError{StreamID: r.StreamID(), ErrorCode: 5, Remote: true})
		}
	})
}

func TestWindowsGrowOnlyWhenAllowed(t *testing.T) {
	for _, allow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.ConnWindow, cfg.MaxStreamWindow, cfg.MaxConnWindow = 2*testWindow, 8*testWindow, 24*testWindow
			cfg.AllowWindowIncrease = func(transport.Conn, uint64) bool { return allow }
			client, server := pipePair(t, cfg)
			w, r := streamPair(t, client, server)
			transfer(t, w, r, 32*testWindow)
			if n := int64(fill(t, w)); n > cfg.MaxStreamWindow || (n > cfg.ConnWindow) != allow {
				t.Errorf("growth allowed: %v; the server buffered %d bytes", allow, n)
			}
		})
	}
}

func TestDeadlineInterruptsBlockedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := pipePair(t, testConfig())
		near, far := streamPair(t, client, server)
		for _, call := range []func([]byte) (int, error){near.Read, near.Write} {
			time.AfterFunc(time.Second, func() { _ = near.SetDeadline(time.Unix(1, 0)) })
			_, err := call(make([]byte, 2*testWindow))
			wantError(t, err, os.ErrDeadlineExceeded)
			testkit.Must(t, near.SetDeadline(time.Time{}))
		}
		transfer(t, far, near, 1)
	})
}
