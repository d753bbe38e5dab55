// Command felix-operator runs the FelixBroker, FelixStream and FelixCache controllers against a Kubernetes API server.
//
// This package contains only the process wiring: flags, logging, leader election, metrics, probes and the RBAC markers
// from which config/rbac is generated. The reconciliation logic is in package controllers. The apply subcommand lets
// the Helm chart create custom resources once their CRDs are served, because the image has no kubectl.
//
// # Invariants
//
//   - All of the operator's permissions are declared in this package, without wildcards.
//   - With leader election enabled, only the Lease holder reconciles. A process that loses the Lease exits.
//   - /healthz reports that the process is alive. /readyz reports that the informer caches have synced. Readiness does
//     not depend on the Lease, because that would deadlock a rolling update of the operator.
//
// # Goroutines
//
// The controller manager owns all goroutines. At shutdown, main waits for the manager for at most --shutdown-timeout.
package main
