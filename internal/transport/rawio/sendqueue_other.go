//go:build !linux

package rawio

import (
	"net"
	"syscall"
)

// No socket is measurable on this platform, so the other functions are never called.

func measurableSocket(net.Conn) syscall.RawConn { return nil }
func hasUnsent(syscall.RawConn) bool            { return false }
func sampleQueue(uintptr) int64                 { return 0 }
func acknowledgedBytes(syscall.RawConn) uint64  { return 0 }
func discardOnClose(syscall.RawConn, bool)      {}
func shutdown(syscall.RawConn)                  {}
func writeThrottled(uintptr, []byte) int        { return 0 }
