// Package kubewatch gives the operator's watches of FelixStreams and FelixCaches their own HTTP/1.1 connections.
//
// While a bulk change keeps the API server's CPUs busy, a watch over HTTP/2 falls seconds behind, which delays the streams
// of every namespace. A watch over HTTP/1.1 keeps up. The likely cause is that the API server's HTTP/2 code passes every
// 4 KiB of a response between goroutines, and a changed FelixStream is about that large. Each event then waits for its
// turn among the write requests. With HTTP/1.1, the watch's handler writes directly to the socket.
//
// HTTP/1.1 has no pings that would reveal a dead connection. The API server normally sends a bookmark once a minute, so a
// watch that is silent for longer is ended. client-go resumes it on a new connection without losing an event.
//
// # Goroutines
//
// The package starts none. The client is safe for concurrent use.
package kubewatch
