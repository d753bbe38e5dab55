// Package dialer opens transport connections to brokers, over QUIC or TCP. It does not authenticate them.
//
// [Resolve] orders the IP addresses of a host, [Race] makes staggered attempts at a list of addresses, and a [Dialer]
// connects to one of them. [PortClosed] detects that a broker's process has exited, which QUIC does not report.
package dialer
