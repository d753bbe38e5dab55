// Package rawio reads and writes TCP sockets without allocating and, on Linux, without notifying the Go scheduler.
//
// Read deadlines, write deadlines and Close work as they do for the connection's own methods, except while a Reader is
// parked. Only a SendQueue is safe for concurrent use, but a connection's reader and writer are independent.
package rawio
