package udp

import "golang.org/x/net/ipv4"

// scatterReader receives large handshake datagrams without GRO. It appends an overflow
// buffer to each message, so ordinary datagrams are still read in batches and not copied.
type scatterReader struct {
	messages []ipv4.Message
	overflow [][]byte // one overflow buffer for each element of messages
}

func (r *scatterReader) readBatch(c *ipv4.PacketConn, ms []ipv4.Message, flags int, large *handshakeBuffers) (int, error) {
	for len(r.messages) < len(ms) {
		r.messages = append(r.messages, ipv4.Message{})
		r.overflow = append(r.overflow, make([]byte, maxHandshakeBytes))
	}
	for i := range ms {
		own := &r.messages[i]
		own.Buffers = append(append(own.Buffers[:0], ms[i].Buffers...), r.overflow[i])
		own.OOB, own.Addr = ms[i].OOB, nil
	}
	n, err := c.ReadBatch(r.messages[:len(ms)], flags)
	if err != nil {
		return 0, err
	}
	for i := range n {
		m, own := &ms[i], &r.messages[i]
		m.N, m.NN, m.Flags, m.Addr = own.N, own.NN, own.Flags, own.Addr
		if head := own.Buffers[0]; large.grow(m.Buffers, head, m.N, m.Addr) {
			copy(m.Buffers[0], head)
			copy(m.Buffers[0][len(head):], r.overflow[i])
		}
		capacity := 0
		for _, b := range m.Buffers {
			capacity += len(b)
		}
		m.N = min(m.N, capacity)
	}
	return n, nil
}
