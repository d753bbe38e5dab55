// Package fakebroker provides a scriptable broker for client tests. It serves the wire protocol over QUIC or TCP on
// 127.0.0.1, stores streams in memory without limits and accepts a single token. Tests inject faults through hooks.
//
// Hooks run concurrently on the broker's goroutines and must not call Close or Kill. All other methods are safe for
// concurrent use.
package fakebroker
