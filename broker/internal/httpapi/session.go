package httpapi

import (
	"context"
	"io"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/transport"
)

// Access is a request's credentials and the permission that it needs.
type Access struct {
	Stream stream.Name
	Action auth.Action
	Remote string
	Token  string
	// SubscribeOnly rejects a token that grants more than subscribing.
	SubscribeOnly bool
	// Principal replaces Token if it is set.
	Principal *auth.Principal
	// Abort ends the request. The broker calls it when it shuts down.
	Abort context.CancelFunc
}

// Session is one request's authorized access to a stream. It is safe for concurrent use. Errors are *stream.Error or
// *stream.CursorError.
type Session interface {
	Publish(*Upload) (Receipt, error)
	// Read passes a page to respond. The page is valid until respond returns.
	Read(shard uint32, from wire.Start, limit int, respond func(*Page)) error
	// Shards returns the shard count.
	Shards() (int, error)
	// RefreshShards makes a relay check for added shards. It does not block.
	RefreshShards()
	// WatchShards calls changed, which must not block, with each new shard count until stop returns.
	WatchShards(changed func(int)) (stop func())
	Subscribe(shard uint32, from wire.Start, shape stream.Shape) (Subscription, error)
	// Revoked returns the cause of stream.EndForbidden.
	Revoked() error
	// Close waits for the session's subscriptions to end.
	Close()
}

// Subscription is a registered cursor. The caller must call either Deliver or Cancel.
type Subscription interface {
	StartOffset() uint64
	// Deliver starts a feeder that writes to out and finally calls done.
	Deliver(out transport.SendStream, done func(stream.End))
	Cancel()
}

// Upload is a publish whose body has not been read.
type Upload struct {
	Body io.Reader
	// Length is -1 if it is unknown.
	Length int64
	// Lines selects one record per line.
	Lines bool
	// Key is nil if there is none.
	Key []byte
	// Interrupt makes a blocked read of Body fail.
	Interrupt func()
}

// Receipt is the position of a committed batch.
type Receipt struct {
	Shard  uint32 `json:"shard"`
	Offset uint64 `json:"offset"`
	Count  uint32 `json:"count"`
}
