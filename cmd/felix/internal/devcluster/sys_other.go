//go:build !unix

package devcluster

import "syscall"

// ownGroup returns nil on platforms without process groups.
func ownGroup() *syscall.SysProcAttr { return nil }
