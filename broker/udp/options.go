package udp

import (
	"errors"
	"log/slog"
)

// DefaultBuffer is the default size of the receive and send buffers.
const DefaultBuffer = 4 << 20

// Options configures Listen.
type Options struct {
	// GRO enables UDP_GRO if the kernel supports it.
	GRO bool
	// LargeHandshakes lets ReadBatch deliver QUIC handshake datagrams of up to 16 KiB
	// by replacing a message's only buffer with a larger one. Other datagrams are still
	// truncated, possibly without MSG_TRUNC. QUIC servers set it.
	LargeHandshakes bool
	// ReadBuffer and WriteBuffer are the requested socket buffer sizes in bytes. They default to DefaultBuffer.
	ReadBuffer, WriteBuffer int
	// Log, if set, receives a warning when a buffer is smaller than requested.
	Log *slog.Logger
}

// Validate returns all errors in the options.
func (o Options) Validate() error {
	var errs []error
	if o.ReadBuffer < 0 {
		errs = append(errs, errors.New("udp: read buffer is negative"))
	}
	if o.WriteBuffer < 0 {
		errs = append(errs, errors.New("udp: write buffer is negative"))
	}
	return errors.Join(errs...)
}

// Report lists the socket options in effect.
type Report struct {
	GRO bool // whether the kernel coalesces received datagrams
	GSO bool // whether the kernel supports the segmentation offload that quic-go uses for sends
	// ReadBuffer and WriteBuffer are the effective sizes, or 0 if unknown.
	ReadBuffer, WriteBuffer int
	// Wanted is the larger of the two requested sizes.
	Wanted int
}

func (r Report) undersized(o Options) bool {
	return r.ReadBuffer > 0 && r.ReadBuffer < o.ReadBuffer || r.WriteBuffer > 0 && r.WriteBuffer < o.WriteBuffer
}
