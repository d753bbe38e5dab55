package native

import (
	"context"
	"sync/atomic"
	"time"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/internal/transport"
)

// Protocol holds the settings and the state that a broker's connections share. server.Config documents the settings.
type Protocol struct {
	Service                        *service.Service
	AlwaysProxy                    bool
	AnswerTimeout, EventStreamWait time.Duration

	idleWorkers atomic.Int64
	fixed       fixedSubscriptions
	watches     shardWatches
}

// Link is the listener's side of a connection.
type Link interface {
	OpenUniStream(context.Context) (transport.SendStream, error)
	// Flush waits until the bytes written so far have been sent, or until the context ends.
	Flush(context.Context)
	// Authenticated is called whenever a stream has authenticated.
	Authenticated()
	// RejectProtocol closes a connection whose client uses another protocol.
	RejectProtocol()
}

// Conn is the state that the streams of one connection share.
type Conn struct {
	*service.Conn
	Protocol *Protocol
	Link     Link

	multiplexed  atomic.Int32 // number of multiplexed streams
	shardWatches atomic.Int32 // see maxShardWatches
}

// Serve reads a stream until it ends. out is nil for a unidirectional stream.
func (c *Conn) Serve(in transport.ReceiveStream, out transport.SendStream) {
	newSession(c, in, out, uint64(in.StreamID())).run()
}
