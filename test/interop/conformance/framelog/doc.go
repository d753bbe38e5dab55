// Command framelog is a debugging proxy that prints every frame between a client and a broker.
// Use it when a new client version and the broker disagree about the protocol:
//
//	go run ./test/interop/conformance/framelog --to 127.0.0.1:5000 --cert data/tls/tls.crt --key data/tls/tls.key
//
// Pass the broker's own certificate and key, so that the client needs only a different address. The proxy connects to
// the broker with the same ALPN protocol that the client negotiated.
//
// Each line shows the time since start, the connection, the QUIC stream (b0 is the client's first bidirectional stream,
// u3 the broker's first unidirectional stream), the direction and the frame. JSON frames are printed without the token.
// Binary frames are printed as flags, length and leading bytes. Closed streams and connections are logged too.
//
// The proxy validates nothing and has its own flow control windows. It runs until SIGINT or SIGTERM.
package main
