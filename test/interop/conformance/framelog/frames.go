package main

import (
	"fmt"
	"io"
	"regexp"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/broker/wire"
)

// printer writes timestamped lines. It is safe for concurrent use.
type printer struct {
	start           time.Time
	maxPayloadBytes int // number of bytes to print of a binary payload

	mu  sync.Mutex
	out io.Writer
}

func (p *printer) printf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.out, "%9.4f %s\n", time.Since(p.start).Seconds(), text)
}

func streamName(kind string, id quic.StreamID) string { return fmt.Sprintf("%s%d", kind, id) }

// frameScanner splits one direction of a stream into frames. It buffers only the bytes that it prints.
type frameScanner struct {
	emit            func(string)
	maxPayloadBytes int

	header         []byte
	current        wire.Header
	payload        []byte // the leading bytes of the current payload
	remainingBytes int    // payload bytes not yet received
	desynchronized bool   // whether the scanner has lost track of the frame boundaries
}

// maxJSONBytes is the length at which a printed JSON message is truncated.
const maxJSONBytes = 4 << 10

func (f *frameScanner) scan(b []byte) {
	for len(b) > 0 && !f.desynchronized {
		if len(f.header) < wire.HeaderLen {
			n := min(wire.HeaderLen-len(f.header), len(b))
			f.header, b = append(f.header, b[:n]...), b[n:]
			if len(f.header) < wire.HeaderLen {
				return
			}
			h, err := wire.ParseHeader(f.header)
			if err != nil {
				f.emit(fmt.Sprintf("not a frame that we know: %v: % x", err, f.header))
				if f.desynchronized = h == (wire.Header{}); f.desynchronized {
					return
				}
			}
			f.current, f.remainingBytes = h, int(h.Length)
		}
		n := min(f.remainingBytes, len(b))
		keep := min(n, max(0, f.printLimit()-len(f.payload)))
		f.payload = append(f.payload, b[:keep]...)
		f.remainingBytes -= n
		b = b[n:]
		if f.remainingBytes == 0 {
			f.emit(f.formatFrame())
			f.header, f.payload = f.header[:0], f.payload[:0]
		}
	}
}

func (f *frameScanner) printLimit() int {
	if f.current.Flags == 0 {
		return maxJSONBytes
	}
	return f.maxPayloadBytes
}

var tokenPattern = regexp.MustCompile(`"token":"[^"]*"`)

func (f *frameScanner) formatFrame() string {
	h := f.current
	if h.Flags == 0 {
		return fmt.Sprintf("%s (%d bytes)", tokenPattern.ReplaceAll(f.payload, []byte(`"token":"(hidden)"`)), h.Length)
	}
	kind, err := h.Kind()
	if err != nil {
		return fmt.Sprintf("flags %#04x, %d bytes: %v", uint16(h.Flags), h.Length, err)
	}
	return fmt.Sprintf("%s, flags %#04x, %d bytes: % x", kind, uint16(h.Flags), h.Length, f.payload)
}

// describePartialFrame describes the incomplete frame at the end of the stream, or returns "" if there is none.
func (f *frameScanner) describePartialFrame() string {
	switch {
	case len(f.header) == 0 || f.desynchronized:
		return ""
	case len(f.header) < wire.HeaderLen:
		return fmt.Sprintf(" inside a header, after % x", f.header)
	}
	return fmt.Sprintf(" inside a frame with flags %#04x, %d bytes missing", uint16(f.current.Flags), f.remainingBytes)
}
