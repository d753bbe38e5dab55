// Package controllers tests the operator's controllers against a real kube-apiserver and etcd. Package podsim simulates
// the rest of Kubernetes and controllers/fleet/fleettest simulates the brokers, so no containers run.
//
// The tests require the binaries in KUBEBUILDER_ASSETS, which `make test-controllers` provides. All tests share one API
// server. Each has its own namespace, manager and simulated cluster, so tests run in parallel and count only their own
// requests.
package controllers
