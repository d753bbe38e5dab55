package tcpmux

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// preferBBR replaces CUBIC, whose rate collapses on a long link with random loss, if the kernel permits BBR. It keeps
// any other algorithm, which an administrator has chosen. Accepted sockets inherit the algorithm of their listener.
func preferBBR(socket any) {
	c, ok := socket.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	// After any error, the socket keeps its algorithm.
	_ = raw.Control(func(fd uintptr) {
		if current, _ := unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION); current == "cubic" {
			_ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr")
		}
	})
}
