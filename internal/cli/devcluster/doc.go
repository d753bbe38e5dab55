// Package devcluster runs a cluster of broker processes on the local host, for development, demos and benchmarks.
// It chooses ports and generates certificates, a signing key, a full-access token, configuration files and a
// context file. It is not for production: all brokers share a host and a disk, and a broker that exits is not
// restarted.
//
// # Directory layout
//
//	<dir>/context.yaml        connection settings for the CLI
//	<dir>/key.pem, keys.jwks  token signing key and public key
//	<dir>/ca/                 CA for peer certificates
//	<dir>/tls/                client-facing certificate and its CA
//	<dir>/<node>/             broker.yaml, broker.log, peer/ (certificate) and data/
//
// [Prepare] rewrites the configuration and may choose new ports. It preserves existing data, keys and certificates.
//
// # Processes
//
// Brokers are signalled only by their process ID. On Linux they also terminate when the parent process exits. Each
// running [Broker] has one goroutine that waits for its process; Kill and Terminate wait for that goroutine.
// Methods are safe for concurrent use, but calls that start or stop the same broker must not overlap.
package devcluster
