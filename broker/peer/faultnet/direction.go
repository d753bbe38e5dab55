package faultnet

import (
	"math/rand/v2"
	"net"
	"time"
)

const (
	chunkBytes      = 32 << 10
	maxQueuedChunks = 64 // chunks buffered in each direction, beyond which the sender blocks
)

// direction copies data from one end of a proxied connection to the other.
type direction struct {
	network  *Network
	proxy    *proxy
	link     link
	from, to net.Conn
	chunks   chan chunk
	random   *rand.Rand // source of jitter and random closes; used only by the read method
}

type chunk struct {
	data []byte // the bytes to deliver; nil marks the end of the stream
	due  time.Time
}

// read queues the sender's data as chunks, each with its delivery time.
func (d *direction) read() {
	defer close(d.chunks)
	buffer := make([]byte, chunkBytes)
	for {
		n, err := d.from.Read(buffer)
		rule, _ := d.rule()
		c := chunk{due: time.Now().Add(rule.delay)}
		if rule.jitter > 0 {
			c.due = c.due.Add(time.Duration(d.random.Int64N(int64(rule.jitter))))
		}
		if n > 0 {
			if rule.closeOneIn > 0 && d.random.IntN(rule.closeOneIn) == 0 {
				d.proxy.close()
				return
			}
			c.data = append([]byte(nil), buffer[:n]...)
			if !d.push(c) {
				return
			}
		}
		if err != nil {
			c.data = nil
			d.push(c)
			return
		}
	}
}

func (d *direction) push(c chunk) bool {
	select {
	case d.chunks <- c:
		return true
	case <-d.proxy.done:
		return false
	}
}

// write delivers each chunk once it is due and the link is not cut.
func (d *direction) write() {
	for c := range d.chunks {
		if !d.awaitDelivery(c.due) {
			return
		}
		if c.data == nil {
			// Forward the end of stream as a half-close, because the sender may still receive responses.
			if tcp, ok := d.to.(*net.TCPConn); ok && tcp.CloseWrite() == nil {
				return
			}
			d.proxy.close()
			return
		}
		if _, err := d.to.Write(c.data); err != nil {
			d.proxy.close()
			return
		}
	}
}

// awaitDelivery blocks until a chunk may be delivered. It returns false if the connection is closed.
func (d *direction) awaitDelivery(due time.Time) bool {
	for {
		rule, changed := d.rule()
		var timer *time.Timer
		var expired <-chan time.Time
		if !rule.isCut {
			left := time.Until(due)
			if left <= 0 {
				return true
			}
			timer = time.NewTimer(left)
			expired = timer.C
		}
		select {
		case <-changed:
		case <-expired:
		case <-d.proxy.done:
			return false
		}
		if timer != nil {
			timer.Stop()
		}
	}
}
