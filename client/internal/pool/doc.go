// Package pool maintains a client's connections and the list of known broker addresses.
//
// [Pool.Get] returns a connection to one broker or to any broker, and dials if necessary. Concurrent callers share a
// dial. The address list starts with the configured brokers and grows through [Pool.Learn]. An address moves to the end
// of the list when its broker fails. The pool also records which brokers are unreachable, so that callers can use a proxy.
//
// One goroutine monitors each connection. It probes an idle broker at the interval that the broker assigns, and closes
// the connection if the network path is lost or the broker stops responding. See [Liveness].
//
// The pool sends no protocol messages. Its user supplies authentication and error types through [Config].
package pool
