package udp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/sys/unix"

	"felix.dev/felix/internal/testkit"
)

// tlsConfig returns a server configuration whose certificate no client checks.
func tlsConfig(t *testing.T) *tls.Config {
	t.Helper()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"test"},
		Certificates: []tls.Certificate{testkit.NewCA(t, "udp").Server("localhost")},
	}
}

// transfer sends size bytes from server to client over QUIC on these sockets.
func transfer(t *testing.T, server, client *Conn, size int, started func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	st, ct := &quic.Transport{Conn: server}, &quic.Transport{Conn: client}
	defer func() { _, _ = st.Close(), ct.Close() }()
	for _, c := range []*Conn{server, client} {
		if err := c.SetReadDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	ln, err := st.Listen(tlsConfig(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<14)
	sent := make(chan [32]byte, 1)
	served := make(chan error, 1)
	go func() {
		served <- func() error {
			conn, err := ln.Accept(ctx)
			if err != nil {
				return err
			}
			s, err := conn.OpenUniStreamSync(ctx)
			if err != nil {
				return err
			}
			sum := sha256.New()
			for left := size; left > 0; left -= len(data) {
				data := data[:min(left, len(data))]
				sum.Write(data)
				if _, err := s.Write(data); err != nil {
					return err
				}
			}
			sent <- [32]byte(sum.Sum(nil))
			return s.Close()
		}()
	}()
	conn, err := ct.Dial(ctx, server.LocalAddr(), &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"test"}, InsecureSkipVerify: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if started != nil {
		started()
	}
	s, err := conn.AcceptUniStream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.New()
	if n, err := io.Copy(sum, s); err != nil || n != int64(size) {
		t.Fatalf("%d bytes of %d, %v", n, size, err)
	}
	if err := <-served; err != nil {
		t.Fatal(err)
	}
	if [32]byte(sum.Sum(nil)) != <-sent {
		t.Error("other bytes than were sent")
	}
	if err := conn.CloseWithError(0, ""); err != nil {
		t.Error(err)
	}
}

// countTrains counts quic-go's segmented writes. The nth write returns fail[n], if set, instead of reaching the socket.
func countTrains(c *Conn, fail map[int64]error) *atomic.Int64 {
	var trains atomic.Int64
	c.writeMsg = func(b, oob []byte, addr *net.UDPAddr) (int, int, error) {
		if hasSegmentSize(oob) {
			if err := fail[trains.Add(1)]; err != nil {
				return 0, 0, err
			}
		}
		return c.writeMsgUDP(b, oob, addr)
	}
	return &trains
}

// quic-go treats Conn as a UDP socket, so it sends trains and reads with ReadBatch.
func TestQUIC(t *testing.T) {
	for name, o := range map[string]Options{"plain": {}, "GRO": {GRO: true}} {
		t.Run(name, func(t *testing.T) {
			server, report := listen(t, o)
			client, _ := listen(t, o)
			trains := countTrains(server, nil)
			transfer(t, server, client, 8<<20, nil)
			if n := trains.Load(); report.GSO != (n > 0) {
				t.Errorf("transfer: got %d trains, want trains only if the report has GSO (%v)", n, report.GSO)
			}
		})
	}
}

// QUIC_GO_DISABLE_GSO disables segmentation offload.
func TestOffloadOff(t *testing.T) {
	t.Setenv("QUIC_GO_DISABLE_GSO", "true")
	server, report := listen(t, Options{GRO: true})
	client, _ := listen(t, Options{GRO: true})
	trains := countTrains(server, nil)
	transfer(t, server, client, 4<<20, nil)
	if report.GSO || trains.Load() != 0 {
		t.Errorf("transfer: got the report %+v and %d trains, want no GSO and no trains", report, trains.Load())
	}
}

// If the kernel rejects the first or a later train, the connection survives, delivers its data and sends no more
// trains.
func TestFallbackAfterRejectedTrain(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	// quic-go records a rejected train in a plain bool that its send goroutine writes and its main goroutine reads.
	// The race is harmless, but the detector reports it.
	if testkit.RaceDetector {
		t.Skip("quic-go's fallback is not clean under the race detector")
	}
	for name, tt := range map[string]struct {
		at  int64
		err error
	}{
		"EIO at once":                  {1, unix.EIO},
		"EIO after it had worked":      {20, unix.EIO},
		"EINVAL at once":               {1, unix.EINVAL},
		"EINVAL after it had worked":   {20, unix.EINVAL},
		"EMSGSIZE once, as by a probe": {20, unix.EMSGSIZE},
	} {
		t.Run(name, func(t *testing.T) {
			server, report := listen(t, Options{GRO: true})
			client, _ := listen(t, Options{GRO: true})
			if !report.GSO {
				t.Skip("no GSO in this kernel")
			}
			refused := &net.OpError{Op: "write", Net: "udp", Err: os.NewSyscallError("sendmsg", tt.err)}
			trains := countTrains(server, map[int64]error{tt.at: refused})
			transfer(t, server, client, 4<<20, nil)
			n := trains.Load()
			if errors.Is(tt.err, unix.EMSGSIZE) {
				if n <= tt.at {
					t.Errorf("%d trains; one that is too large must not end them", n)
				}
				return
			}
			// Some trains may already have been queued when the first was rejected.
			if n < tt.at || n > tt.at+64 {
				t.Errorf("%d trains, the refused one was number %d", n, tt.at)
			}
		})
	}
}

// A 100 MB burst through 208 KiB buffers arrives completely and produces one log line.
func TestSmallBuffersDeliver(t *testing.T) {
	t.Setenv(quicGoWarningEnv, "")
	if err := os.Unsetenv(quicGoWarningEnv); err != nil {
		t.Fatal(err)
	}
	var lines, std bytes.Buffer
	log.SetOutput(&std)
	defer log.SetOutput(os.Stderr)
	o := Options{GRO: true, ReadBuffer: 1<<31 - 1, Log: slog.New(slog.NewTextHandler(&lines, nil))}
	client, _ := listen(t, o)
	server, _ := listen(t, Options{GRO: true})
	size := 100 << 20
	if testkit.Short(t) {
		size = 10 << 20
	}
	transfer(t, server, client, size, func() {
		// Shrink the buffers, because Listen and quic-go both obtain larger ones in a privileged process.
		for _, c := range []*Conn{client, server} {
			if err := c.SetReadBuffer(208 << 10); err != nil {
				t.Error(err)
			}
			if err := c.SetWriteBuffer(208 << 10); err != nil {
				t.Error(err)
			}
		}
	})
	if n := strings.Count(lines.String(), "\n"); n != 1 || std.Len() != 0 {
		t.Errorf("%d lines, want 1: %s%s", n, lines.String(), std.String())
	}
}
