// Package felixtest starts a Felix broker inside a Go test.
//
//	func TestCheckout(t *testing.T) {
//		b := felixtest.Start(t)
//		orders := b.CreateStream(t, "orders")
//		_, err := b.Client().Publish(t.Context(), orders, client.Message{Payload: []byte("order 1")})
//		...
//	}
//
// The broker is a standalone broker that runs in the test's process, with TLS and token authentication. It supports
// Memory and Durable streams, consumer groups, caches, commits and the HTTP API. Its warnings and errors go to the
// test's log.
//
// Each broker has its own loopback ports, temporary directory and signing key, so tests that start one can run in
// parallel. The test's cleanup closes the clients, stops the broker and deletes its data.
//
// # Concurrency
//
// A [Broker] is safe for concurrent use, so parallel subtests can share one. Methods that take a [testing.TB] call its
// Fatal method on failure. Pass the current subtest, and call them from that subtest's goroutine.
package felixtest
