// Command kubectl-felix is the `kubectl felix` plugin, which inspects and manages Felix on Kubernetes.
//
// This package only passes on the process's arguments and exit status. Commands are in internal/cli, their decision
// logic in internal/decide, output formatting in internal/show and Kubernetes access in internal/kube.
package main
