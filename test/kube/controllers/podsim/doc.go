// Package podsim simulates, in one namespace of a real API server, the Kubernetes components that the operator relies
// on: the StatefulSet controller, kubelets, PVC binding and expansion, garbage collection and namespace deletion.
// No containers run; [Brokers] represents the processes in the pods.
//
// It models only behaviour that the operator can observe:
//
//   - StatefulSets use Parallel pod management and OnDelete updates, and scale down from the highest ordinal.
//   - A pod stays Terminating until its process stops.
//   - PVCs outlive their pods.
//   - A recreated StatefulSet adopts orphaned pods.
//   - Finalizers block deletion.
//
// # Invariants
//
//   - Each step reads from the API server, never from a cache.
//   - The simulator never writes the specs, labels or annotations that the tests expect the operator to write.
//   - Steps are idempotent.
//
// # Concurrency
//
// [Sim.Run] performs all steps. It returns after its context is canceled and its watches have stopped. The other methods
// are safe for concurrent use.
package podsim
