package pglog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// SQLSTATE codes. Those that Felix defines begin with UF.
const (
	StateTooLarge = "UF001" // a record does not fit in a frame
	StateNoStream = "UF002"

	stateNotice    = "UF100" // a migration's message for the user
	stateWaiting   = "UF101" // a migration waits for a lock
	stateForbidden = "42501"
	stateReadOnly  = "25006"
	stateCancelled = "57014" // the statement timed out or was canceled
	stateLock      = "55P03"
)

func sqlStateOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// isWriteDenied reports whether the role lacks a privilege or the server is read-only. A rejected connection is an
// outage instead.
func isWriteDenied(err error) bool {
	return !nothingSent(err) && slices.Contains([]string{stateForbidden, stateReadOnly}, sqlStateOf(err))
}

// isRequestError reports whether err concerns one request and does not suggest that the database is unhealthy.
func isRequestError(err error) bool {
	s := sqlStateOf(err)
	return isWriteDenied(err) || strings.HasPrefix(s, "UF") || s == stateCancelled || s == stateLock || errors.Is(err, errBusy) || errors.Is(err, errStalled)
}

// publishError converts err to the error that the publisher receives. It reports an unknown outcome only if the
// statement may have been committed. A statement that the server rejected was not committed.
func publishError(err error) *stream.Error {
	out := &stream.Error{Code: wire.CodeStorage, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "postgres", Err: err}
	state := sqlStateOf(err)
	switch {
	case errors.Is(err, errBusy):
		out.Code, out.Message = wire.CodeOverloaded, "timed out behind writes that wait for long transactions or a synchronous standby; nothing was written"
	case errors.Is(err, errStalled):
		out.Code = wire.CodeShardUnavailable
		out.Message = "the database has not finished an earlier commit, as when a synchronous standby is down; nothing was written"
	case nothingSent(err):
		out.Code, out.Message = wire.CodeShardUnavailable, "the database is unavailable; nothing was written"
	case state == stateReadOnly:
		out.Message = "the database is read-only, as during a failover; nothing was written"
	case state == stateForbidden:
		out.Code, out.Retry, out.RetryAfter = wire.CodeStorage, wire.RetryFatal, 0
		out.Message = "the database does not allow this broker to write; nothing was written"
	case state == StateTooLarge:
		out.Code, out.Retry, out.RetryAfter = wire.CodeInvalidRequest, wire.RetryFatal, 0
		out.Message = "a record is too large; nothing was written"
	case state == StateNoStream:
		out.Message = "the database has no such stream; nothing was written"
	case state == stateCancelled, state == stateLock:
		out.Code = wire.CodeOverloaded
		out.Message = "timed out waiting for another transaction's lock on the stream; nothing was written"
	case state != "" && !isConnectionFatal(err):
		out.Message = fmt.Sprintf("the database rejected the publish (%s); nothing was written", state)
	case state == "" && pgconn.SafeToRetry(err):
		out.Code, out.Message = wire.CodeShardUnavailable, "the database is unavailable; nothing was written"
	default:
		out.Retry, out.RetryAfter = wire.RetryOutcomeUnknown, 0
		out.Message = "the connection to the database was lost; the publish may have been written"
		if errors.Is(err, errUnconfirmed) {
			out.Message = "the database has not confirmed the commit, as when a synchronous standby is down; the publish may have been written"
		}
		out.Err = errors.Join(stream.ErrOutcomeUnknown, err)
	}
	return out
}

// isConnectionFatal reports whether the server terminated the connection, which can happen after a commit.
func isConnectionFatal(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (e.SeverityUnlocalized != "ERROR" && e.SeverityUnlocalized != "" || strings.HasPrefix(e.Code, "57P") || strings.HasPrefix(e.Code, "08"))
}

// nothingSent reports whether err occurred before the statement was sent.
func nothingSent(err error) bool {
	_, schema := errors.AsType[*SchemaError](err)
	_, connect := errors.AsType[*pgconn.ConnectError](err)
	return schema || connect || isPersistent(err) || errors.Is(err, errNotConnected) || errors.Is(err, ErrDSN) || errors.Is(err, errUnavailable)
}
