package dialer

import (
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"time"

	"felix.dev/felix/internal/transport"
	"felix.dev/felix/internal/transport/sockerr"
)

const (
	// FallbackDelay is how long the preferred transport may take before the other is dialed too.
	FallbackDelay = 250 * time.Millisecond
	// quicWinnerTTL is how long "prefer-tcp" dials QUIC first, before it checks again whether the address serves TCP.
	quicWinnerTTL = 5 * time.Minute
	// maxWinners limits the addresses whose transport is remembered. At the limit, all are discarded.
	maxWinners = 256
)

// dialFunc connects over the named transport.
type dialFunc func(ctx context.Context, name string) (transport.Conn, error)

// winners remembers the transport that last connected to each address. The zero value is ready to use.
type winners struct {
	mu     sync.Mutex
	byAddr map[string]winner
}

type winner struct {
	transport string
	since     time.Time
}

// get returns the remembered transport, or "" if there is none. TCP does not expire, because it is needed when a
// connection of any age is lost, and because a failed dial reveals a change.
func (w *winners) get(addr string, now time.Time) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.byAddr[addr]
	if last.transport == transportQUIC && now.Sub(last.since) >= quicWinnerTTL {
		return ""
	}
	return last.transport
}

// record stores the result of a dial that began with the given result of get.
func (w *winners) record(addr, remembered, won string, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case won == remembered: // using QUIC must not postpone the next check
	case remembered == transportTCP: // one loss does not show that TCP is unavailable
		delete(w.byAddr, addr)
	default:
		if w.byAddr == nil || len(w.byAddr) >= maxWinners {
			w.byAddr = map[string]winner{}
		}
		w.byAddr[addr] = winner{won, now}
	}
}

// halfOfRemaining returns half of the time until ctx's deadline, and at least FallbackDelay.
func halfOfRemaining(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return max(time.Until(deadline)/2, FallbackDelay)
}

// dialWithFallback races both transports. The remembered one, if any, starts first and has half of the time to itself,
// because a slow handshake then suggests a busy broker, which a second handshake would slow further.
func dialWithFallback(ctx context.Context, preferred, remembered string, dial dialFunc) (link transport.Conn, won string, err error) {
	first, stagger := preferred, FallbackDelay
	if remembered != "" {
		first, stagger = remembered, halfOfRemaining(ctx)
	}
	order := []string{transportTCP, transportQUIC}
	if first == transportQUIC {
		order = []string{transportQUIC, transportTCP}
	}
	var tcpLink transport.Conn
	var tcpErr error
	link, err = Race(ctx, order, stagger,
		func(ctx context.Context, name string) (transport.Conn, error) {
			if name == transportQUIC {
				return dial(ctx, name)
			}
			tcpLink, tcpErr = dial(ctx, name)
			return tcpLink, tcpErr
		},
		func(err error) bool {
			// If TCP is preferred, the certificate may be that of another program on the broker's TCP port.
			return preferred == transportQUIC && errors.As(err, new(*tls.CertificateVerificationError))
		},
		discardSlower)
	if failed, ok := errors.AsType[*AllFailedError](err); ok {
		return nil, "", errors.Join(failed.Errs...)
	}
	switch {
	case err != nil && errors.As(tcpErr, new(*tls.CertificateVerificationError)):
		return nil, "", errors.Join(tcpErr, err) // QUIC's timeout alone would hide the likely cause
	case err != nil:
		return nil, "", err
	case link == tcpLink:
		return link, transportTCP, nil
	case first == transportTCP && sockerr.Refused(tcpErr):
		// Only QUIC retransmits to a closed port, so it wins whenever the broker starts during the dial.
		ctx, cancel := context.WithTimeout(ctx, halfOfRemaining(ctx))
		defer cancel()
		if tcpLink, err := dial(ctx, transportTCP); err == nil {
			discardSlower(link)
			return tcpLink, transportTCP, nil
		}
	}
	return link, transportQUIC, nil
}

func discardSlower(link transport.Conn) { _ = link.CloseWithError(0, "another transport was faster") }
