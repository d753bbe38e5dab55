package udp

import (
	"encoding/binary"
	"net"
	"sync"
	"syscall"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const (
	// maxTrain is the size of the read buffer. One read returns at most the largest UDP payload, so it always fits.
	maxTrain = 1 << 16
	// oobSpace fits the control messages of one read: segment size, ECN and packet info.
	oobSpace = 256
)

// train is the result of one GRO read: coalesced datagrams with the same sender and control messages. Each has seg
// bytes, except that the last may be shorter.
type train struct {
	data  []byte // the datagrams that have not been delivered yet
	empty bool   // whether a zero-length datagram is waiting to be delivered
	seg   int
	oob   []byte // control messages to pass on, excluding UDP_GRO
	addr  *net.UDPAddr
}

func (t *train) done() bool { return len(t.data) == 0 && !t.empty }

// load resets t to the result of a read. It reuses the storage of t.oob.
func (t *train) load(data, oob []byte, addr *net.UDPAddr) {
	t.data, t.empty, t.seg, t.addr, t.oob = data, len(data) == 0, len(data), addr, t.oob[:0]
	for len(oob) > 0 {
		h, body, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			return // the kernel truncated the control messages; keep the complete ones
		}
		if h.Level == unix.SOL_UDP && h.Type == unix.UDP_GRO {
			if len(body) >= 4 {
				if seg := int(int32(binary.NativeEndian.Uint32(body))); seg > 0 {
					t.seg = seg
				}
			}
		} else {
			t.oob = append(t.oob, oob[:len(oob)-len(rest)]...)
		}
		oob = rest
	}
}

// next copies the next undelivered datagram to m and advances past it.
func (t *train) next(m *ipv4.Message) {
	seg := t.data[:min(t.seg, len(t.data))]
	t.data, t.empty = t.data[len(seg):], false
	m.N, m.Flags, m.Addr = 0, 0, t.addr
	for _, b := range m.Buffers {
		m.N += copy(b, seg[m.N:])
	}
	if m.N < len(seg) {
		m.Flags |= unix.MSG_TRUNC
	}
	m.NN = copy(m.OOB, t.oob)
	if m.NN < len(t.oob) {
		// m.OOB is too small. Pass only whole control messages, because a partial one would cause a parse error.
		m.NN = wholeMessages(m.OOB, t.oob)
		m.Flags |= unix.MSG_CTRUNC
	}
}

// wholeMessages returns the total length of the control messages in oob that fit completely in dst.
func wholeMessages(dst, oob []byte) int {
	n := 0
	for rest := oob; len(rest) > 0; {
		_, _, after, err := unix.ParseOneSocketControlMessage(rest)
		if err != nil {
			break
		}
		end := len(oob) - len(after)
		if end > len(dst) {
			break
		}
		n, rest = end, after
	}
	return n
}

// groReader reads from a socket with UDP_GRO and splits each coalesced read (a train) into its datagrams.
type groReader struct {
	socket syscall.RawConn
	call   *datagram
	buf    *[maxTrain]byte              // nil while the reader waits
	try    func(fd uintptr) (done bool) // tryReceive, allocated once
	oob    []byte
	t      train
	addrs  addrCache
}

func newGROReader(socket syscall.RawConn) *groReader {
	r := &groReader{socket: socket, call: newDatagram(), oob: make([]byte, oobSpace)}
	r.try = r.tryReceive
	return r
}

// trainBuffers contains the read buffers of waiting sockets, because a process may have thousands of idle sockets.
var trainBuffers sync.Pool

// tryReceive makes one attempt to read, and returns false if the socket is empty.
func (r *groReader) tryReceive(fd uintptr) bool {
	if r.buf == nil {
		var ok bool
		if r.buf, ok = trainBuffers.Get().(*[maxTrain]byte); !ok {
			r.buf = new([maxTrain]byte)
		}
	}
	if r.call.tryReceive(fd, r.buf[:], r.oob) {
		return true
	}
	trainBuffers.Put(r.buf)
	r.buf, r.t.data = nil, nil
	return false
}

// readBatch delivers the remaining datagrams of the last read, and reads from the socket only if there are none. It
// does not read again to fill ms, because a second read could block.
func (r *groReader) readBatch(ms []ipv4.Message, large *handshakeBuffers) (int, error) {
	if len(ms) == 0 {
		return 0, nil
	}
	if r.t.done() {
		if err := r.socket.Read(r.try); err != nil {
			return 0, err
		}
		n, oobn, from, err := r.call.received()
		if err != nil {
			return 0, err
		}
		r.t.load(r.buf[:n], r.oob[:oobn], r.addrs.get(from))
	}
	n := 0
	for n < len(ms) && !r.t.done() {
		large.grow(ms[n].Buffers, r.t.data, min(r.t.seg, len(r.t.data)), r.t.addr)
		r.t.next(&ms[n])
		n++
	}
	return n, nil
}
