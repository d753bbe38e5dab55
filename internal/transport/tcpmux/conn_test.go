package tcpmux

import (
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/transport"
)

func TestIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		responsive, _ := pipePair(t, testConfig())
		frozen, _ := rawPeer(t, testConfig())
		time.Sleep(time.Hour)
		testkit.Must(t, responsive.Context().Err())
		if err := closeReason(frozen); !errors.As(err, new(*quic.IdleTimeoutError)) {
			t.Errorf("got %v, want an idle timeout", err)
		}
	})
}

func TestExtendIdleTimeoutSpacesHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender, receiver := pipePair(t, testConfig())
		w, r := streamPair(t, sender, receiver)
		sender.ExtendIdleTimeout(10*time.Minute, 15*time.Minute, 20*time.Minute)
		sender.ExtendIdleTimeout(time.Second, time.Second, time.Second) // has no effect
		transfer(t, w, r, 1)
		synctest.Wait()
		before := receiver.BytesSent()
		for range 130 { // 65 minutes
			time.Sleep(30 * time.Second)
			transfer(t, w, r, 1)
		}
		if got := (receiver.BytesSent() - before) / headerLen; got != 6 {
			t.Errorf("the receiver sent %d frames, want a heartbeat every 10 minutes", got)
		}

		frozen, _ := rawPeer(t, testConfig())
		frozen.ExtendIdleTimeout(10*time.Minute, 15*time.Minute, 20*time.Minute)
		start := time.Now()
		if err := closeReason(frozen); !errors.As(err, new(*quic.IdleTimeoutError)) || time.Since(start) != 20*time.Minute {
			t.Errorf("got %v after %v, want an idle timeout after 20 minutes", err, time.Since(start))
		}
	})
}

type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 100)])
	time.Sleep(time.Duration(n) * 100 * time.Millisecond)
	return n, err
}

func TestSlowLinkIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		w, r := streamPair(t, plain(t, a, clientSide, testConfig()), plain(t, slowConn{b}, serverSide, testConfig()))
		transfer(t, w, r, 2*testWindow)
	})
}

func TestUnreadSocketHoldsOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := rawPeer(t, testConfig())
		total := 0
		for range 2 * batchStreams {
			s, err := c.OpenUniStream(t.Context())
			testkit.Must(t, err)
			total += fill(t, s)
			wantError(t, s.TryWriteAll([]byte{1}), quic.ErrWouldBlock)
		}
		if total != testWindow {
			t.Errorf("accepted %d bytes, want %d", total, testWindow)
		}
	})
}

func TestBacklogLimitClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := rawPeer(t, testConfig())
		for range 3 {
			c.encrypt(make([]byte, maxBacklog))
		}
		if err := closeReason(c); !strings.Contains(err.Error(), errBacklogFull.Error()) {
			t.Errorf("got %v, want %v", err, errBacklogFull)
		}
	})
}

func TestStreamIDExhaustionClosesConnection(t *testing.T) {
	c, _ := pipePair(t, testConfig())
	c.nextID[0] = maxID + 1
	_, err := c.OpenStream(t.Context())
	wantError(t, err, &quic.ApplicationError{})
}

func TestListenerRequiresTLS13AndALPN(t *testing.T) {
	l, base := listen(t, testConfig())
	silent, err := net.Dial("tcp", l.Addr().String()) // must not delay other handshakes or Close
	testkit.Must(t, err)
	defer silent.Close()
	for _, tc := range []struct {
		version uint16
		protos  []string
		ok      bool
	}{
		{tls.VersionTLS13, []string{ALPN}, true},
		{tls.VersionTLS12, []string{ALPN}, false},
		{tls.VersionTLS13, []string{"h2"}, false},
		{tls.VersionTLS13, nil, false},
	} {
		conf := base.Clone()
		conf.MaxVersion, conf.NextProtos = tc.version, tc.protos
		c, err := tls.Dial("tcp", l.Addr().String(), conf)
		if err == nil {
			_, err = io.ReadFull(c, make([]byte, settingsLen))
			_ = c.Close()
		}
		if (err == nil) != tc.ok {
			t.Errorf("%+v: got error %v", tc, err)
		}
	}
}

func TestHandleStreamsReceivesEarlierAndLaterStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := pipePair(t, testConfig())
		openBothKinds := func() {
			for _, kind := range []uint32{bidi, uni} {
				s, err := client.open(t.Context(), kind)
				testkit.Must(t, err)
				testkit.Must(t, s.Close())
			}
			synctest.Wait()
		}
		openBothKinds()
		writable, done := map[quic.StreamID]bool{}, make(chan struct{})
		server.HandleStreams(func(in transport.ReceiveStream, out transport.SendStream) { writable[in.StreamID()] = out != nil }, func() { close(done) })
		openBothKinds()
		testkit.Must(t, client.CloseWithError(0, ""))
		<-done
		if want := (map[quic.StreamID]bool{0: true, 2: false, 4: true, 6: false}); !maps.Equal(writable, want) {
			t.Errorf("got %v, want %v", writable, want)
		}
	})
}

func TestProbePingsUntilPeerResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		responsive, _ := pipePair(t, testConfig())
		frozen, peer := rawPeer(t, testConfig())
		go func() { _, _ = io.Copy(io.Discard, peer) }()
		for c, want := range map[*Conn]uint64{responsive: 1, frozen: 5} {
			time.Sleep(time.Second)
			s, err := c.OpenStream(t.Context())
			testkit.Must(t, err)
			testkit.Must(t, s.Close())
			var stats quic.ConnectionStats
			for range 5 {
				time.Sleep(time.Second)
				stats = c.Probe()
			}
			if stats.PacketsSent != want || (stats.PacketsReceived == 0) != (c == frozen) {
				t.Errorf("got %+v, want %d pings", stats, want)
			}
		}
	})
}
