package udp

import (
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// enableGRO sets UDP_GRO and reports whether it succeeded. The option requires Linux 5.0.
func enableGRO(rc syscall.RawConn) bool {
	var serr error
	err := rc.Control(func(fd uintptr) {
		serr = unix.SetsockoptInt(int(fd), unix.SOL_UDP, unix.UDP_GRO, 1)
	})
	return err == nil && serr == nil
}

// gsoEnabled repeats quic-go's own check for GSO support, for use in the Report.
func gsoEnabled(rc syscall.RawConn) bool {
	if off, err := strconv.ParseBool(os.Getenv("QUIC_GO_DISABLE_GSO")); err == nil && off {
		return false
	}
	var serr error
	err := rc.Control(func(fd uintptr) {
		_, serr = unix.GetsockoptInt(int(fd), unix.SOL_UDP, unix.UDP_SEGMENT)
	})
	return err == nil && serr == nil
}

// gsoError converts EINVAL from a segmented send to EIO. Kernels and drivers return either error when they cannot
// segment for a destination, possibly only after a route change. quic-go disables GSO on EIO, but closes the connection
// on EINVAL.
func gsoError(err error, oob []byte) error {
	serr, ok := errors.AsType[*os.SyscallError](err)
	if !ok || !errors.Is(serr.Err, unix.EINVAL) || !hasSegmentSize(oob) {
		return err
	}
	return &net.OpError{Op: "write", Net: "udp", Err: os.NewSyscallError(serr.Syscall, unix.EIO)}
}

func hasSegmentSize(oob []byte) bool {
	for len(oob) > 0 {
		h, _, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			return false
		}
		if h.Level == unix.SOL_UDP && h.Type == unix.UDP_SEGMENT {
			return true
		}
		oob = rest
	}
	return false
}

// setBuffers requests the socket buffer sizes, beyond the system limit if the process has the privilege. It returns the
// effective sizes.
func setBuffers(c *net.UDPConn, rc syscall.RawConn, o Options) (read, write int) {
	read = setBuffer(rc, unix.SO_RCVBUF, unix.SO_RCVBUFFORCE, o.ReadBuffer)
	write = setBuffer(rc, unix.SO_SNDBUF, unix.SO_SNDBUFFORCE, o.WriteBuffer)
	return read, write
}

// setBuffer raises a buffer to wanted and returns its effective size, or 0 if that cannot be read. It never shrinks a
// buffer. The kernel reports twice the requested size to allow for its overhead, so the value is halved.
func setBuffer(rc syscall.RawConn, opt, force, wanted int) int {
	size := 0
	err := rc.Control(func(fd uintptr) {
		get := func() int {
			n, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, opt)
			if err != nil {
				return 0
			}
			return n / 2
		}
		if size = get(); size >= wanted {
			return
		}
		// Try to exceed the system limit, and fall back to the ordinary option. A failure shows in the size read below.
		if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, force, wanted) != nil {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, opt, wanted)
		}
		size = get()
	})
	if err != nil {
		return 0
	}
	return size
}
