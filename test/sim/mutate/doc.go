// Command mutate runs the explorer against changed copies of Felix's source files. Run it in the repository's root,
// which it does not modify.
//
//	mutate [-seed N] [-seeds N] bugs [NAME...]
//	mutate [-seed N] [-seeds N] limits
//
// With bugs, it measures the explorer. Each planted bug must fail one of the seeds, and that seed must pass without the
// bug. One binary contains all bugs, and an environment variable selects one.
//
// With limits, it lowers constants that a simulated workload is too small to reach. Every seed must pass.
package main
