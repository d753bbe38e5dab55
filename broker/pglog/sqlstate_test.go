package pglog

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// An error has an unknown outcome only if the records may have been committed.
func TestErrorClassification(t *testing.T) {
	pg := func(code string) error { return fmt.Errorf("pglog: append: %w", &pgconn.PgError{Code: code}) }
	for _, c := range []struct {
		err   error
		retry wire.Retry
		code  wire.Code
	}{
		{pg("42501"), wire.RetryFatal, wire.CodeStorage},
		{pg("25006"), wire.RetryAfter, wire.CodeStorage},
		{pg("UF001"), wire.RetryFatal, wire.CodeInvalidRequest},
		{pg("UF002"), wire.RetryAfter, wire.CodeStorage},
		{pg("57014"), wire.RetryAfter, wire.CodeOverloaded},
		{pg("40P01"), wire.RetryAfter, wire.CodeStorage},
		{pg("53100"), wire.RetryAfter, wire.CodeStorage},
		{pg("57P01"), wire.RetryOutcomeUnknown, wire.CodeStorage},
		{pg("08006"), wire.RetryOutcomeUnknown, wire.CodeStorage},
		{errors.New("unexpected EOF"), wire.RetryOutcomeUnknown, wire.CodeStorage},
		{context.DeadlineExceeded, wire.RetryOutcomeUnknown, wire.CodeStorage},
		{&pgconn.PgError{Code: "25P04", SeverityUnlocalized: "FATAL"}, wire.RetryOutcomeUnknown, wire.CodeStorage},
		{&pgconn.PgError{Code: "40001", SeverityUnlocalized: "ERROR"}, wire.RetryAfter, wire.CodeStorage},
		{fmt.Errorf("%w: %w", errBusy, context.DeadlineExceeded), wire.RetryAfter, wire.CodeOverloaded},
		{errUnconfirmed, wire.RetryOutcomeUnknown, wire.CodeStorage},
		{errStalled, wire.RetryAfter, wire.CodeShardUnavailable},
		{uncommitted(pg("57P01")), wire.RetryAfter, wire.CodeShardUnavailable},
		{uncommitted(context.DeadlineExceeded), wire.RetryAfter, wire.CodeShardUnavailable},
		{uncommitted(pg("55P03")), wire.RetryAfter, wire.CodeOverloaded},
		{&SchemaError{Want: 1}, wire.RetryAfter, wire.CodeShardUnavailable},
		{&WentBackError{}, wire.RetryAfter, wire.CodeShardUnavailable},
		{fmt.Errorf("%w: %w", errUnavailable, pg("57P03")), wire.RetryAfter, wire.CodeShardUnavailable},
		{fmt.Errorf("%w: %w", errUnavailable, pg("28P01")), wire.RetryAfter, wire.CodeShardUnavailable},
	} {
		got := publishError(c.err)
		if got.Retry != c.retry || got.Code != c.code || errors.Is(got, stream.ErrOutcomeUnknown) != (c.retry == wire.RetryOutcomeUnknown) || !errors.Is(got, c.err) {
			t.Errorf("%v: %v", c.err, got)
		}
	}
}

// Administrators revoke CONNECT during maintenance, which has the SQLSTATE of a missing role.
func TestRejectedConnectionDoesNotEndConsumers(t *testing.T) {
	s := stateStore{l: &Log{db: &database{cfg: Config{}.WithDefaults()}}}
	err := s.clientError(fmt.Errorf("%w: %w", errUnavailable, &pgconn.PgError{Code: stateForbidden}))
	if e, ok := errors.AsType[*stream.Error](err); !ok || e.Retry != wire.RetryAfter {
		t.Errorf("clientError: got %v, want a retryable error", err)
	}
}

func TestUnknownOutcomeIsNotAcknowledged(t *testing.T) {
	if got := resultOf(1, "", 0); !errors.Is(got.Err, stream.ErrOutcomeUnknown) {
		t.Errorf("resultOf: got %+v, want an unknown outcome", got)
	}
}
