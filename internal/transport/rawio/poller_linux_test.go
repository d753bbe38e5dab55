package rawio

import (
	"net"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// connectedPair returns both ends of a connection. The caller must close conn.
func connectedPair(t *testing.T) (conn, peer net.Conn) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer l.Close()
	peer, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	testkit.Must(t, err)
	conn, err = l.Accept()
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, peer.Close()) })
	return conn, peer
}

func connectedReader(t *testing.T) (r *Reader, peer net.Conn) {
	conn, peer := connectedPair(t)
	r = new(Reader)
	r.Init(conn)
	t.Cleanup(func() {
		r.Interrupt()
		testkit.Must(t, conn.Close())
	})
	return r, peer
}

// While another socket is parked, the epoll instance and the reader's registration outlive each wake-up.
func TestReaderResumesEachTimeItParks(t *testing.T) {
	for _, otherParked := range []bool{false, true} {
		if other, _ := connectedReader(t); otherParked && !other.Park(func() {}) {
			t.Fatal("Park failed")
		}
		r, peer := connectedReader(t)
		resumed := make(chan struct{}, 1)
		park := func() {
			if !r.Park(func() { resumed <- struct{}{} }) {
				t.Fatal("Park failed")
			}
		}
		for i := range 6 {
			dataFirst := i%2 == 1
			if !dataFirst {
				park()
			}
			_, err := peer.Write([]byte{1})
			testkit.Must(t, err)
			if dataFirst {
				park()
			}
			testkit.Eventually(t, "the reader resumes", func() bool { return len(resumed) == 1 })
			<-resumed
			_, err = r.Read(make([]byte, 1))
			testkit.Must(t, err)
		}
	}
}
