package wstest

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"sync"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
)

const syncMarker = "\x00\x00\xff\xff"

var (
	readers = sync.Pool{New: func() any { return flate.NewReader(nil) }}
	writers = sync.Pool{New: func() any {
		w, _ := flate.NewWriter(nil, flate.BestSpeed) // fails only for an invalid level
		return w
	}}
)

// OfferDeflate makes a dialer offer permessage-deflate. If the broker accepts it, the client compresses every message,
// as browsers do.
func OfferDeflate(dialer ws.Dialer) ws.Dialer {
	dialer.Extensions = append(dialer.Extensions, wsflate.Parameters{}.Option())
	return dialer
}

// Deflates reports whether the broker accepted permessage-deflate.
func (c *Client) Deflates() bool { return c.deflates }

// ReceivedBytes returns the size of all frames so far, before decompression.
func (c *Client) ReceivedBytes() int64 { return c.received.Load() }

func inflate(payload []byte) []byte {
	r, _ := readers.Get().(interface {
		io.Reader
		flate.Resetter
	})
	defer readers.Put(r)
	_ = r.Reset(bytes.NewReader(append(payload, syncMarker+"\x01"+syncMarker...)), nil) // never fails
	out := bytes.NewBuffer(make([]byte, 0, 8*len(payload)))
	if _, err := out.ReadFrom(r); err != nil {
		panic(fmt.Sprintf("wstest: invalid compressed message %q: %v", payload, err))
	}
	return out.Bytes()
}

func deflate(f ws.Frame) ws.Frame {
	w, _ := writers.Get().(*flate.Writer)
	defer writers.Put(w)
	var out bytes.Buffer
	w.Reset(&out)
	_, _ = w.Write(f.Payload) // writing to a bytes.Buffer cannot fail
	_ = w.Flush()
	f = ws.NewBinaryFrame(bytes.TrimSuffix(out.Bytes(), []byte(syncMarker)))
	f.Header.Rsv = ws.Rsv(true, false, false)
	return f
}
