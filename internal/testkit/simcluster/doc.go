// Package simcluster runs real brokers, relays and clients in simulated time. Use it inside testkit.Simulate.
//
// Each [Node] has a host on the simulated network, a simulated disk and a wall clock of its own. Brokers use their
// default timings. Only certificates and token keys are real files.
//
// A killed broker is cut off from the network and from its disk, and then shut down in the background. It cannot affect
// the cluster again.
//
// A failed test prints the end of the brokers' combined log. With FELIX_TEST_LOG set, every test prints all of it.
//
// Methods that can fail the test must be called from the test's goroutine. The others are safe for concurrent use, but
// a node must be started, stopped or killed by only one goroutine at a time.
package simcluster
