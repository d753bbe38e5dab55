// Package transport defines the connections and streams that carry the client protocol, and adapts quic-go to them.
//
// Every transport has QUIC's stream model: streams are ordered, independently flow-controlled, numbered as in RFC 9000,
// and end with either a FIN or a reset. Every transport also returns quic-go's error types (*quic.StreamError,
// *quic.ApplicationError, *quic.IdleTimeoutError), which applications match on.
//
// All methods are safe for concurrent use, but a stream has one reader and one writer at a time.
package transport
