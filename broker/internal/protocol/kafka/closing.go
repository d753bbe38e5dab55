package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/service"
)

var errIdle = fmt.Errorf("the connection is idle: %w", os.ErrDeadlineExceeded)

// fail logs why the current request gets no response. A handler returns the result to close the connection.
func (c *conn) fail(err error) kmsg.Response {
	c.logClose(fmt.Errorf("respond to %s: %w", kmsg.NameForKey(c.header.key), err))
	return nil
}

// closeRevoked closes the connection because its token was revoked. It may be called from any goroutine.
func (c *conn) closeRevoked() {
	c.logClose(service.CredentialsEnded(auth.ReasonRevoked))
	c.abort()
}

// isDisconnect reports whether err only means that the connection is already closed.
func isDisconnect(err error) bool {
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, context.Canceled, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, closed) {
			return true
		}
	}
	return false
}

// logClose logs why the connection ends, because the protocol cannot report that to the client. It may be called from any
// goroutine.
func (c *conn) logClose(err error) {
	remote := slog.String("remote", c.client.Remote)
	if isDisconnect(err) || c.ctx.Err() != nil || c.svc.Draining() {
		c.svc.Log.Debug("Kafka connection ended", remote, slog.Any("error", err))
		return
	}
	cause := err
	if e, ok := errors.AsType[*net.OpError](err); ok {
		cause = e.Err // without the client's port
	}
	r := rejection{subject: service.Truncate(cause.Error(), maxLoggedBytes)}
	r.host, _, _ = net.SplitHostPort(c.client.Remote)
	switch {
	case !c.srv.closures.add(r, time.Now()):
	case errors.Is(err, errIdle):
		c.svc.Log.Info("closing an idle Kafka connection", remote)
	default:
		c.svc.Log.Warn("closing a Kafka connection", remote, slog.String("error", service.Truncate(err.Error(), maxLoggedBytes)))
	}
}
