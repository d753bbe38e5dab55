// Package tcpmux implements transport.Conn over TLS 1.3 on TCP, with credit-based flow control. The format is described
// in docs/reference/tcp-transport.md.
//
// The goroutine that writes to a stream also encrypts and sends the data, in one non-blocking system call.
// General-purpose multiplexers pass each write to a sender goroutine, which doubles the cost of a small delivery.
//
// # Invariants
//
//   - The read loop waits only for the peer. Credit guarantees buffer space for all data, so an unread stream blocks no
//     other stream.
//   - No mutex is held while waiting for the network.
//   - Data is copied only once it has credit and the socket has no backlog. A stalled stream therefore holds no send
//     buffer, and a stalled connection holds one write plus control frames.
//   - An idle connection has at most one goroutine and no pooled buffer. If a client has no stream to send on, the
//     server frees its TLS read buffers, and on Linux it has no goroutine.
package tcpmux
