package admin

import (
	"context"

	"felix.dev/felix/broker/auth"
)

// StreamReader returns the settings and state of streams.
type StreamReader interface {
	// Stream returns one stream. If it does not exist, the error has code CodeNotFound or is catalog.ErrNotFound.
	Stream(ctx context.Context, name Name) (Stream, error)
	// Streams returns all streams, ordered by tenant, namespace and name.
	Streams(ctx context.Context) ([]Stream, error)
}

// StreamWriter creates, updates and deletes streams. Its methods may return an *Error or an error of package catalog.
// Other errors are reported as internal.
type StreamWriter interface {
	// CreateStream creates a stream, or returns an existing stream that has the same request id or settings.
	CreateStream(ctx context.Context, spec StreamSpec, requestID string) (s Stream, created bool, err error)
	UpdateStream(ctx context.Context, name Name, change StreamChange) (Stream, error)
	DeleteStream(ctx context.Context, name Name) error
	// DeleteStreamIf deletes a stream if it matches the condition. A mismatch has code CodeConflict.
	DeleteStreamIf(ctx context.Context, name Name, cond StreamCondition) error
}

// Streams manages the broker's streams.
type Streams interface {
	StreamReader
	StreamWriter
}

// Subscriptions manages the broker's subscriptions.
type Subscriptions interface {
	// Subscriptions returns the subscriptions of a stream in any order. The zero Name selects all streams.
	Subscriptions(ctx context.Context, of Name) ([]Subscription, error)
	// Subscription returns one subscription. If it does not exist, the error has code CodeNotFound.
	Subscription(ctx context.Context, id uint64) (Subscription, error)
	// EndSubscription ends a subscription and leaves its connection open.
	EndSubscription(ctx context.Context, id uint64) error
}

// Principal is an authenticated caller.
type Principal interface {
	// ID identifies the caller in logs.
	ID() string
	// Allows reports whether the caller may perform action on a stream. An error means that the check itself failed.
	Allows(ctx context.Context, action auth.Action, stream Name) (bool, error)
}

// Authorizer authenticates a bearer token. It returns *auth.Error for an invalid token.
// Any other error, such as *auth.UndecidedError, means that verification could not complete.
type Authorizer interface {
	Authorize(ctx context.Context, token string) (Principal, error)
}
