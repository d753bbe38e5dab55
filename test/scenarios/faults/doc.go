// Package faults tests failure scenarios with a complete broker and the Go client, over
// QUIC or, with FELIX_TEST_TRANSPORT=tcp, over TCP. The tests assert what a publisher,
// subscriber or administrator observes. A failure that one package can reproduce
// is tested in that package.
//
// Tests run in simulated time. A test starts a broker process only if it needs the operating
// system: SIGKILL, socket options, IPv6, finite throughput, or the broker's own memory and
// goroutine counts. A simulated test that measures the whole test process must not be parallel.
//
// # Conventions
//
//   - Wait for a condition with a deadline instead of sleeping.
//   - Assert on counts, such as records delivered, instead of elapsed time.
//   - Use small windows, and just enough data to fill every buffer between the publisher
//     and a stalled subscriber.
package faults
