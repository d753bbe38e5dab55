package pool

import (
	"context"

	"felix.dev/felix/internal/transport"
)

// Conn is the state that a Pool keeps for one connection. The pool's user embeds it in its own connection type.
type Conn struct {
	// Addr is the address that was dialed, before name resolution.
	Addr string
	Link transport.Conn
	// CanProxy reports whether the broker can proxy this client's requests to other brokers.
	CanProxy bool

	// The remaining fields are guarded by Pool.mu.
	subs     int  // subscription slots in use
	retiring bool // the broker is shutting down, so the pool no longer returns the connection
}

// Member is a pointer to a type that embeds Conn.
type Member interface {
	comparable
	base() *Conn
}

func (cn *Conn) base() *Conn { return cn }

// Alive reports whether the connection is open.
func (cn *Conn) Alive() bool { return cn.Link.Context().Err() == nil }

// Err returns the reason why the connection closed.
func (cn *Conn) Err() error { return context.Cause(cn.Link.Context()) }

// Close closes the connection. It is idempotent.
func (cn *Conn) Close(reason string) {
	_ = cn.Link.CloseWithError(0, reason) // it fails only if the connection is already closed
}
