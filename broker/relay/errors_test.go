package relay

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
)

// Clients receive upstream's errors, except those that concern the relay itself.
func TestClientErrors(t *testing.T) {
	r := new(Relay)
	unknown := &client.Error{Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown, Message: "m"}
	for name, of := range map[string]struct {
		from error
		want *stream.Error
	}{
		"as it is": {
			&client.Error{Code: wire.CodeOverloaded, Retry: wire.RetryAfter, Reason: "r", RetryAfter: time.Second, Message: "m"},
			&stream.Error{Code: wire.CodeOverloaded, Retry: wire.RetryAfter, Reason: "r", RetryAfter: time.Second, Message: "m"},
		},
		"of the relay": {
			&client.Error{Code: wire.CodeForbidden, Retry: wire.RetryFatal, Message: "forbidden: m"},
			&stream.Error{
				Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, Reason: "upstream_forbidden", RetryAfter: time.Second,
				Message: "the relay's own token or ServiceAccount lacks a permission upstream: m",
			},
		},
		"expired token of the relay": {
			&client.Error{Code: wire.CodeUnauthenticated, Retry: wire.RetryFatal, Reason: wire.ReasonTokenExpired, Message: "m"},
			&stream.Error{
				Code: wire.CodeShardUnavailable, Retry: wire.RetryAfter, Reason: "upstream_forbidden", RetryAfter: time.Second,
				Message: "upstream rejected the relay's own token, which is invalid, expired or revoked",
			},
		},
		"of a broker of upstream": {
			&client.Error{Code: wire.CodeDraining, Retry: wire.RetryNow, Message: "m"},
			&stream.Error{Code: wire.CodeShardUnavailable, Retry: wire.RetryNow, Reason: stream.ReasonMoving, Message: "m"},
		},
		"nobody answers": {context.DeadlineExceeded, r.unreachableError(nil)},
		"lost":           {&client.LostError{Err: errors.New("x")}, r.unreachableError(nil)},
		"its own":        {fmt.Errorf("x: %w", r.closingError()), r.closingError()},
		"unknown":        {unknown, &stream.Error{Code: wire.CodeUnacknowledged, Retry: wire.RetryOutcomeUnknown, Message: "m"}},
	} {
		if diff := cmp.Diff(of.want, r.toStreamError(of.from), cmpopts.IgnoreFields(stream.Error{}, "Err")); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", name, diff)
		}
	}
	if !errors.Is(r.publishError(unknown), stream.ErrOutcomeUnknown) {
		t.Error("an unknown outcome is not told as one")
	}
	refused, ok := errors.AsType[*stream.RefusedError](r.publishError(&client.RefusedError{Reason: "sequence_gap", Expected: 7}))
	if !ok || refused.Reason != stream.SequenceGap || refused.Expected != 7 {
		t.Errorf("a refused sequence: %+v", refused)
	}
	cursor, ok := errors.AsType[*stream.CursorError](r.clientError(&client.CursorError{Reason: "too_old", Requested: 1, Available: 5}))
	if !ok || *cursor != (stream.CursorError{Reason: stream.TooOld, Requested: 1, Available: 5}) {
		t.Errorf("a position: %+v", cursor)
	}
}

func TestOnlyARelayReportsAnUnreachableUpstream(t *testing.T) {
	for proxy, want := range map[bool]string{false: "upstream cannot be reached", true: "the broker that serves the shard cannot be reached"} {
		r := &Relay{cfg: Config{Proxy: proxy}}
		if got := r.toStreamError(context.DeadlineExceeded).Message; got != want {
			t.Errorf("with Proxy %v, got the message %q, want %q", proxy, got, want)
		}
	}
}
