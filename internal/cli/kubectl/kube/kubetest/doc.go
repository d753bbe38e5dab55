// Package kubetest provides a fake Kubernetes API server, with fake broker admin and metrics endpoints, for tests of
// `kubectl felix`.
//
// The server stores objects as given, denies the configured permissions and records which permissions were used. It
// does not implement watches, defaulting or admission.
//
// # Goroutines
//
// A Server runs three HTTP servers (API, admin and metrics) and goroutines for each port-forward. Close stops them all.
package kubetest
