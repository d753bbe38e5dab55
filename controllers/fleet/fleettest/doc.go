// Package fleettest is a simulated cluster of brokers behind the interfaces of package fleet, for tests of the
// controllers. It models what the operator can see of a cluster: who is up, who holds and leads which groups, how far a
// drain has come, which streams there are. It moves no records, and it promises nothing about real brokers that
// docs/guides/cluster.md does not.
//
// A World has one Sim for each FelixBroker. Whoever plays the kubelet calls Start, Stop and Wipe as pods and claims come
// and go; background work (replicas that move, brokers that catch up) is done by Step, which each ClusterStatus calls
// too unless SetSpeed says otherwise. Bad days are made with SetInSync, SetLeaderless, SetUnreachable and Refuse.
//
// # Invariants
//
//   - The same calls in the same order give the same cluster: there is no clock, no random source and no goroutine.
//   - Calls of the scripting methods are not counted; Counts tells what the operator did, also what failed.
//   - A group never loses a replica that the target asks for before the new ones have caught up.
//
// # Goroutines
//
// It starts none. Everything may be called from any goroutine.
//
// # Files
//
//   - world.go: World, a Dialer with a simulated cluster for each FelixBroker.
//   - sim.go: Sim, its settings, and what may be asked of it without being counted.
//   - days.go: bad days: brokers that are behind, groups without leaders, calls that fail.
//   - pods.go: brokers that start, stop and lose their data.
//   - groups.go: who is to hold a group, who does, who leads it.
//   - step.go: one step of what goes on in the background.
//   - status.go: the cluster as a broker tells it.
//   - members.go: fleet.Members.
//   - streams.go: fleet.Streams.
//   - hands.go: streams that are made, changed and written past the operator.
//   - counts.go: Counts.
//   - identity.go: Identity, for targets that have none of their own.
package fleettest
