package kafka

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
)

type countingConn struct {
	net.Conn

	writes, largest int
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.writes, c.largest = c.writes+1, max(c.largest, len(p))
	return c.Conn.Write(p)
}

// connectTLS returns both ends of a TLS connection after the handshake, and the connection under the server's end.
func connectTLS(t *testing.T) (server *tlsSocket, client *tls.Conn, raw *countingConn) {
	ca := testkit.NewCA(t, "test")
	near, far := net.Pipe()
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	testkit.Must(t, near.SetDeadline(time.Now().Add(2*time.Minute)))
	raw = &countingConn{Conn: near}
	server = newTLSSocket(raw, &tls.Config{Certificates: []tls.Certificate{ca.Server("localhost")}, MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true})
	client = tls.Client(far, &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", MinVersion: tls.VersionTLS13})
	done := make(chan error, 1)
	go func() { done <- server.HandshakeContext(t.Context()) }()
	testkit.Must(t, client.HandshakeContext(t.Context()))
	testkit.Must(t, <-done)
	return server, client, raw
}

func TestTLSFrameIsSentWholeInFewWrites(t *testing.T) {
	server, client, raw := connectTLS(t)
	source := rand.NewChaCha8([32]byte{byte(testkit.Seed(t))})
	rng := rand.New(source)
	for range 100 {
		var frame vectoredFrame
		for range 1 + rng.IntN(6) {
			sizes := []int{1 + rng.IntN(100), maxTLSRecordBytes*(1+rng.IntN(4)) + rng.IntN(3) - 1, 1 + rng.IntN(400<<10)}
			part := make([]byte, sizes[rng.IntN(len(sizes))])
			_, _ = source.Read(part)
			frame.addBytes(part)
		}
		want, written := bytes.Join(frame.parts, nil), make(chan error, 1)
		raw.writes = 0
		go func() { written <- server.writeFrame(&frame) }()
		got := make([]byte, len(want))
		_, err := io.ReadFull(client, got)
		testkit.Must(t, err)
		testkit.Must(t, <-written)
		if !bytes.Equal(got, want) || server.records.pending != nil {
			t.Fatalf("a frame of %d bytes in %d parts differs, or left a buffer", len(want), len(frame.parts))
		}
		if raw.writes > 2+len(want)/(tlsBufferBytes*7/8) || raw.largest > tlsBufferBytes {
			t.Fatalf("a frame of %d bytes took %d writes, of up to %d bytes", len(want), raw.writes, raw.largest)
		}
	}
}

func TestTLSFrameReportsAFailedWrite(t *testing.T) {
	for _, size := range []int{10, 2 * tlsBufferBytes} {
		server, _, raw := connectTLS(t)
		testkit.Must(t, raw.Close())
		var frame vectoredFrame
		if frame.addBytes(make([]byte, size)); server.writeFrame(&frame) == nil {
			t.Errorf("writing %d bytes to a closed socket succeeded", size)
		}
	}
}
