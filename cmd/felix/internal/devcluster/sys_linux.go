package devcluster

import "syscall"

// ownGroup starts a broker in its own process group, so that Ctrl-C reaches only the parent, which then stops
// the brokers. If the parent dies first, the kernel sends SIGTERM.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
