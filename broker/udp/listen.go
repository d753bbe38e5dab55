package udp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
)

// Listen opens a UDP socket at addr, an IPv4 or IPv6 host:port. Use ":0" for any address and port. Options that the
// kernel rejects are not errors. The Report lists those in effect.
func Listen(ctx context.Context, addr string, o Options) (*Conn, Report, error) {
	if err := o.Validate(); err != nil {
		return nil, Report{}, err
	}
	if o.ReadBuffer == 0 {
		o.ReadBuffer = DefaultBuffer
	}
	if o.WriteBuffer == 0 {
		o.WriteBuffer = DefaultBuffer
	}
	if err := ctx.Err(); err != nil { // ListenPacket can succeed without checking ctx
		return nil, Report{}, fmt.Errorf("udp: listen %s: %w", addr, err)
	}
	var lc net.ListenConfig
	pc, err := lc.ListenPacket(ctx, "udp", addr)
	if err != nil {
		return nil, Report{}, fmt.Errorf("udp: listen: %w", err)
	}
	c, ok := pc.(*net.UDPConn)
	if !ok {
		return nil, Report{}, errors.Join(fmt.Errorf("udp: listen %s: not a UDP socket", addr), pc.Close())
	}
	conn, report, err := newConn(c, o)
	if err != nil {
		return nil, Report{}, errors.Join(fmt.Errorf("udp: listen %s: %w", addr, err), c.Close())
	}
	if report.undersized(o) {
		o.warnUndersized(report)
	}
	return conn, report, nil
}

// quicGoWarningEnv is the environment variable that disables quic-go's own warning about small buffers. warnUndersized
// sets it to avoid a duplicate warning.
const quicGoWarningEnv = "QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING"

// warnUndersized logs that the buffers are too small. Without a logger, it leaves quic-go's warning enabled.
func (o Options) warnUndersized(report Report) {
	if o.Log == nil {
		return
	}
	if _, set := os.LookupEnv(quicGoWarningEnv); !set {
		_ = os.Setenv(quicGoWarningEnv, "true") // a failure only causes a duplicate warning
	}
	o.Log.Warn("UDP socket buffers are smaller than wanted; raise net.core.rmem_max and net.core.wmem_max",
		slog.Int("wantedBytes", report.Wanted),
		slog.Int("readBytes", report.ReadBuffer), slog.Int("writeBytes", report.WriteBuffer))
}
