package server

import (
	"context"
	"errors"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/transport"
)

type refusalKey struct{}

// connContext implements quic.Transport.ConnContext. It lets the handshake continue after a transport.Refusal, because
// QUIC's CONNECTION_REFUSED has no reason. refusingListener then closes the connection.
func (l *connLimiter) connContext(ctx context.Context, info *quic.ClientInfo) (context.Context, error) {
	admitted, err := l.admit(ctx, info.RemoteAddr)
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok {
		return context.WithValue(ctx, refusalKey{}, refusal), nil
	}
	return admitted, err
}

// refusingListener closes the QUIC connections that connContext has refused, and returns the others.
type refusingListener struct{ transport.Listener }

// Accept implements transport.Listener.
func (l refusingListener) Accept() (transport.Conn, error) {
	for {
		link, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		refusal, ok := link.Context().Value(refusalKey{}).(*transport.Refusal)
		if !ok {
			return link, nil
		}
		_ = link.CloseWithError(transport.CloseConnectionLimit, refusal.Error()) // fails only if the connection is already closed
	}
}
