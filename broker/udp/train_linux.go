package udp

import (
	"encoding/binary"
	"net"
	"syscall"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const (
	// maxTrain fits the largest UDP payload, which is the most that one read returns.
	maxTrain = 1 << 16
	// oobSpace fits the control messages of one read: segment size, ECN and packet info.
	oobSpace = 256
)

// train is the result of one GRO read: coalesced datagrams with the same sender and control messages. Each has seg
// bytes, except that the last may be shorter.
type train struct {
	data  []byte // not yet delivered
	empty bool   // a zero-length datagram is pending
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

// next moves the next datagram of the train to m.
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
		// A partial control message would cause a parse error.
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

// groReader reads from a socket with UDP_GRO and splits the trains.
type groReader struct {
	socket syscall.RawConn
	call   *datagram
	buf    []byte
	oob    []byte
	t      train
	addrs  addrCache
}

func newGROReader(socket syscall.RawConn) *groReader {
	return &groReader{socket: socket, call: newDatagram(), buf: make([]byte, maxTrain), oob: make([]byte, oobSpace)}
}

// readBatch delivers datagrams from the current train, and waits for a new train only if it is exhausted. It does not
// read again to fill ms, because that could block.
func (r *groReader) readBatch(ms []ipv4.Message, large *handshakeBuffers) (int, error) {
	if len(ms) == 0 {
		return 0, nil
	}
	if r.t.done() {
		n, oobn, from, err := r.call.receive(r.socket, r.buf, r.oob)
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
