// Package kubetest provides a fake Kubernetes API server, with fake broker admin and metrics endpoints, for tests of
// `kubectl felix`.
//
// The server stores objects as given, denies the configured permissions and records which permissions were used. It
// does not implement watches, defaulting or admission.
//
// # Goroutines
//
// The package runs two HTTP servers and one goroutine per forwarded connection. Close stops them all.
package kubetest
