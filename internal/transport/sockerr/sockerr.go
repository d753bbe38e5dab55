package sockerr

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
)

// Windows error codes. The numbers can have another meaning on other systems.
const (
	errorNetnameDeleted    syscall.Errno = 64
	errorConnectionRefused syscall.Errno = 1225
	wsaEAddrInUse          syscall.Errno = 10048
	wsaEConnAborted        syscall.Errno = 10053
	wsaEConnReset          syscall.Errno = 10054
	wsaEConnRefused        syscall.Errno = 10061
)

// class is a POSIX error with its equivalents on Windows.
type class struct {
	posix   syscall.Errno
	windows []syscall.Errno
}

var (
	refused    = class{syscall.ECONNREFUSED, []syscall.Errno{wsaEConnRefused, errorConnectionRefused}}
	reset      = class{syscall.ECONNRESET, []syscall.Errno{wsaEConnReset, errorNetnameDeleted}}
	brokenPipe = class{syscall.EPIPE, []syscall.Errno{wsaEConnAborted}}
	addrInUse  = class{syscall.EADDRINUSE, []syscall.Errno{wsaEAddrInUse}}
)

func (c class) matches(err error, goos string) bool {
	return errors.Is(err, c.posix) ||
		goos == "windows" && slices.ContainsFunc(c.windows, func(code syscall.Errno) bool { return errors.Is(err, code) })
}

// Refused reports whether a dial failed because nothing listens on the port.
func Refused(err error) bool { return refused.matches(err, runtime.GOOS) }

// Reset reports whether the peer reset the connection.
func Reset(err error) bool { return reset.matches(err, runtime.GOOS) }

// BrokenPipe reports whether data was written to a connection that the peer had closed.
func BrokenPipe(err error) bool { return brokenPipe.matches(err, runtime.GOOS) }

// AddrInUse reports whether another socket is bound to the address.
func AddrInUse(err error) bool { return addrInUse.matches(err, runtime.GOOS) }
