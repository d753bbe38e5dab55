package udp

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/ipv4"
)

// quicBuffer is the size of quic-go's receive buffers.
const quicBuffer = 1452

func TestLargeHandshakeDatagrams(t *testing.T) {
	datagrams := []struct {
		first      byte
		size, want int
	}{
		{0xc0, 4096, 4096},
		{0xc0, 1200, 1200},
		{0xc0, 16336, 16336},
		{0x40, 4096, quicBuffer}, // not a handshake
		{0xe0, quicBuffer + 1, quicBuffer + 1},
		{0xc0, maxHandshakeBytes + 1, quicBuffer},
		{0xc0, 3 * maxHandshakeBytes, quicBuffer},
		{0xc0, 4096, 4096},
	}
	for name, gro := range map[string]bool{"plain": false, "GRO": true} {
		t.Run(name, func(t *testing.T) {
			server, _ := listen(t, Options{GRO: gro, LargeHandshakes: true})
			client, _ := listen(t, Options{})
			var want, got [][]byte
			for i, d := range datagrams {
				b := make([]byte, d.size)
				for k := range b {
					b[k] = byte((i + k) % 251)
				}
				b[0] = d.first
				if _, err := client.WriteTo(b, server.LocalAddr()); err != nil {
					t.Fatal(err)
				}
				want = append(want, b[:d.want])
			}
			// Like quic-go, reuse the messages and retain the buffers across reads.
			ms := make([]ipv4.Message, 3)
			for len(got) < len(want) {
				for i := range ms {
					ms[i].Buffers = append(ms[i].Buffers[:0], make([]byte, quicBuffer))
				}
				n, err := server.ReadBatch(ms, 0)
				if err != nil {
					t.Fatal(err)
				}
				for _, m := range ms[:n] {
					got = append(got, m.Buffers[0][:m.N])
					if m.Addr.String() != client.LocalAddr().String() {
						t.Errorf("sender is %v, want %v", m.Addr, client.LocalAddr())
					}
				}
			}
			for i := range want {
				if !bytes.Equal(got[i], want[i]) {
					t.Errorf("datagram %d differs: got %d bytes, want %d", i, len(got[i]), len(want[i]))
				}
			}
		})
	}
}

func TestLargeHandshakesFromOtherHostsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h handshakeBuffers
		accepted := func(ip string) (n int) {
			for range 2 * remoteHandshakeRate {
				if h.grow([][]byte{nil}, []byte{0xc0}, 4096, &net.UDPAddr{IP: net.ParseIP(ip)}) {
					n++
				}
			}
			return n
		}
		for range 2 {
			if remote, local := accepted("192.0.2.1"), accepted("::1"); remote != remoteHandshakeRate || local != 2*remoteHandshakeRate {
				t.Errorf("accepted %d remote and %d loopback datagrams", remote, local)
			}
			time.Sleep(time.Second)
		}
	})
}
