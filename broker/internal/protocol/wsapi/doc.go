// Package wsapi implements the frames and messages of docs/reference/websocket.md. Package httpapi serves the requests
// that the messages carry.
//
// A connection has no goroutine of its own for writing and no buffers while it is idle. Each message is one system
// call, which never blocks: a sender first waits until the kernel has accepted the earlier messages.
package wsapi
