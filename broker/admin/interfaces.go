package admin

import (
	"context"

	"felix.dev/felix/broker/auth"
)

// StreamReader shows streams.
type StreamReader interface {
	// Stream returns one stream; the error of one that is not there has code
	// CodeNotFound, or is catalog.ErrNotFound.
	Stream(ctx context.Context, name Name) (Stream, error)
	// Streams returns all streams, ordered by tenant, namespace and name.
	Streams(ctx context.Context) ([]Stream, error)
}

// StreamWriter creates, changes and removes streams. An error may be an *Error,
// one of package catalog, or anything else, which is reported as internal.
type StreamWriter interface {
	// CreateStream creates a stream. It is idempotent for the same request id or settings.
	CreateStream(ctx context.Context, spec StreamSpec, requestID string) (s Stream, created bool, err error)
	UpdateStream(ctx context.Context, name Name, change StreamChange) (Stream, error)
	DeleteStream(ctx context.Context, name Name) error
	// DeleteStreamIf deletes a stream if it matches the condition. A mismatch has code CodeConflict.
	DeleteStreamIf(ctx context.Context, name Name, only StreamCondition) error
}

// Streams is the broker's streams.
type Streams interface {
	StreamReader
	StreamWriter
}

// Subscriptions is the broker's readers.
type Subscriptions interface {
	// Subscriptions returns the readers of a stream, or of all streams for the
	// zero Name, in any order.
	Subscriptions(ctx context.Context, of Name) ([]Subscription, error)
	// Subscription returns one reader; the error of one that is not there has
	// code CodeNotFound.
	Subscription(ctx context.Context, id uint64) (Subscription, error)
	// EndSubscription ends a subscription and leaves its connection open.
	EndSubscription(ctx context.Context, id uint64) error
}

// Principal is an authenticated caller.
type Principal interface {
	// ID names the caller in logs.
	ID() string
	// Allows reports whether the caller may do something with a stream. An error
	// means that it could not be found out.
	Allows(ctx context.Context, action auth.Action, stream Name) (bool, error)
}

// Authorizer authenticates a bearer token. It returns *auth.Error for an invalid token.
// Any other error, such as *auth.UndecidedError, means that verification could not complete.
type Authorizer interface {
	Authorize(ctx context.Context, token string) (Principal, error)
}
