// Package e2e tests the operator and brokers in pods on a real Kubernetes cluster. It verifies that changes and failures
// lose no acknowledged record and that the status is accurate.
//
// The tests require the build tag e2e and an existing cluster. `make e2e` creates a temporary one with three nodes.
// README.md explains how to use your own.
//
// Tests run sequentially and share one operator. Most also share one FelixBroker, and must leave it with three brokers
// in sync so that any test can run alone.
package e2e
