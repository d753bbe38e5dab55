// Package faults tests failure scenarios with a complete broker, the Go client and QUIC
// over loopback. The tests assert what a publisher, subscriber or administrator observes.
// A failure that one package can reproduce is tested in that package.
//
// # Conventions
//
//   - Wait for a condition with a deadline instead of sleeping.
//   - Assert on counts, such as records delivered, instead of elapsed time.
//   - Use small windows, and just enough data to fill every buffer between the publisher
//     and a stalled subscriber.
package faults
