//go:build unix && !linux

package devcluster

import "syscall"

// ownGroup starts a broker in its own process group, so that Ctrl-C reaches only the parent, which then stops
// the brokers.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
