// Package testkit provides the helpers that tests share: polling, seeds, certificates and loopback addresses.
//
// Invariant: unless FELIX_SEED or FELIX_SOAK is set, a Git revision runs the same cases every time. Only tests import
// this package. A function that takes a testing.TB may fail the test and must be called from the test's goroutine.
package testkit
