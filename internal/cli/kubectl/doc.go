// Package kubectl implements the commands, flags and help of `kubectl felix`. A command reads cluster state (package
// kube), plans an action (package decide), applies it and prints the result (package show).
//
// Results go to standard output. Notices, progress and errors go to standard error. An error is one line, optionally
// followed by a remedy such as the missing RBAC rule. The exit status is 0 on success, 1 on failure and 2 on a usage
// error. The pub, sub, cache and group commands return the exit status of the felix command that they run.
//
// Code below [Main] accesses the process only through an [Env], so tests can run commands concurrently.
package kubectl
