// Package kube gives `kubectl felix` access to Kubernetes objects and to the ports, logs and standard input of pods.
//
// A request that RBAC forbids returns a [Denied] error with the missing verb and resource, so a command can report
// the permission and continue with partial results.
//
// Connections to brokers use port-forwarding. Only a [Tunnel] opens a local port. Admin API requests authenticate with an
// [Identity]: a short-lived ServiceAccount token scoped to one FelixBroker, or the operator's client certificate.
//
// # Goroutines
//
// An [API] is safe for concurrent use. Each pod connection owns a goroutine that reads the kubelet's error stream and
// exits when the connection closes.
package kube
