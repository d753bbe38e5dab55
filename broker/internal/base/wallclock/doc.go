// Package wallclock provides the broker's time, which timestamps records and determines their expiry.
//
// The broker's time is the host's wall clock as long as that agrees with the monotonic clock and with the other
// brokers. Otherwise it continues from the monotonic clock, or follows the other brokers. Every reading is compared
// with the monotonic clock, so a jump of the host's clock is detected before it can affect a result.
//
// A [Clock] is safe for concurrent use, and its readers take no lock. The decisions are in state.go and expiry.go,
// which read no clock. See docs/operations/clocks.md.
package wallclock
