// Package fairqueue is a controller work queue that shares the workers among FelixBrokers and namespaces.
//
// client-go's work queue does the deduplication, delays, rate limits and metrics. This package decides only which
// request a free worker receives.
//
// # Invariants
//
//   - A worker receives a request of the FelixBroker and namespace that together occupy the fewest workers. Equals take
//     turns, so a backlog does not delay the requests of others.
//   - With four or more workers, the last free worker is reserved for a FelixBroker without a running reconcile. The
//     one before it is reserved for a namespace without a running reconcile for that FelixBroker. Slow reconciles
//     therefore cannot occupy every worker either.
//   - Within a FelixBroker and namespace, changes precede polls, but do not starve them.
//
// # Goroutines
//
// Only client-go's queue starts goroutines, which ShutDown stops. A Queue is safe for concurrent use.
package fairqueue
