package procgroup

import "syscall"

// Attr returns the attributes that start a process in its own group. If the parent dies first, the kernel sends SIGTERM.
func Attr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
