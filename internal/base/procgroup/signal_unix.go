//go:build unix

package procgroup

import (
	"os"
	"syscall"
)

// Signal sends a signal to the group of a process that was started with Attr.
func Signal(p *os.Process, signal syscall.Signal) error { return syscall.Kill(-p.Pid, signal) }
