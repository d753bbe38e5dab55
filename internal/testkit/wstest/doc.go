// Package wstest is a small client of the protocol in docs/reference/websocket.md, for tests. It does not reconnect.
package wstest
