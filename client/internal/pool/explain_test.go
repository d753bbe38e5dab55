package pool

import (
	"context"
	"errors"
	"testing"

	"github.com/quic-go/quic-go"

	"felix.dev/felix/internal/transport"
)

// closableLink is a connection that can only be closed.
type closableLink struct {
	transport.Conn

	ctx    context.Context
	cancel context.CancelCauseFunc
}

func (l closableLink) Context() context.Context { return l.ctx }

func (l closableLink) CloseWithError(code quic.ApplicationErrorCode, reason string) error {
	l.cancel(&quic.ApplicationError{ErrorCode: code, ErrorMessage: reason})
	return nil
}

func TestBrokenConnectionIsNotBlamedOnTheClient(t *testing.T) {
	open := func() *Conn {
		ctx, cancel := context.WithCancelCause(t.Context())
		return &Conn{Link: closableLink{ctx: ctx, cancel: cancel}}
	}
	for cause, stopped := range map[error]bool{errPortClosed: true, errUnresponsive: false, errPathLost: false} {
		cn := open()
		cn.closeBroken(cause)
		cn.closeBroken(errPathLost) // the first cause counts
		if err, want := cn.Err(), "connection lost: "+cause.Error(); err.Error() != want || !errors.Is(err, context.Cause(cn.Link.Context())) {
			t.Errorf("Err: got %v, want %q wrapping the transport's error", err, want)
		}
		if got := brokerStopped(cn.Err()); got != stopped {
			t.Errorf("brokerStopped(%v): got %t, want %t", cn.Err(), got, stopped)
		}
	}
	cn := open()
	cn.Close("client closed")
	cn.closeBroken(errPortClosed)
	if got, want := cn.Err(), context.Cause(cn.Link.Context()); got.Error() != want.Error() {
		t.Errorf("Err after the client's own close: got %v, want %v", got, want)
	}
}
