//go:build !unix

package procgroup

import (
	"os"
	"syscall"
)

// Attr returns nil on platforms without process groups.
func Attr() *syscall.SysProcAttr { return nil }

// Signal kills the process, because the platform has no other signal.
func Signal(p *os.Process, _ syscall.Signal) error { return p.Kill() }
