//go:build unix && !linux

package procgroup

import "syscall"

// Attr returns the attributes that start a process in its own group.
func Attr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
