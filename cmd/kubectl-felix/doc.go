// Command kubectl-felix is the `kubectl felix` plugin, which inspects and manages Felix on Kubernetes.
//
// This package only passes on the process's arguments and exit status. The commands are in internal/cli/kubectl.
package main
