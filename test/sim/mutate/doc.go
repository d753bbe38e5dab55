// Command mutate runs tests against changed copies of Felix's source files. Run it in the repository's root,
// which it does not modify.
//
//	mutate [-seed N] [-seeds N] bugs [NAME...]
//	mutate [-seed N] [-seeds N] limits
//
// With bugs, it measures the tests. Each planted bug names an explorer, which must fail one of the seeds, or a scripted
// test, which must fail its only run. The same run must pass without the bug. Each test binary contains all bugs, and an
// environment variable selects one.
//
// With limits, it lowers constants that a simulated workload is too small to reach. Every seed must pass.
package main
