package udp

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// datagram stores the arguments and results of a sendmsg or recvmsg call, so that neither call allocates.
//
// The calls never block, so they bypass the Go scheduler. Package net instead notifies the scheduler of each call,
// which wakes the runtime's sysmon thread and can cause a thread switch during a long send. Package net also serializes
// all connections on the socket's write lock.
type datagram struct {
	header unix.Msghdr
	data   unix.Iovec
	addr   [unix.SizeofSockaddrInet6]byte
	n      uintptr
	errno  syscall.Errno

	sendmsg func(fd uintptr)
}

var datagrams sync.Pool

func newDatagram() *datagram {
	d := &datagram{}
	d.sendmsg = func(fd uintptr) { d.call(unix.SYS_SENDMSG, fd) }
	return d
}

func (d *datagram) call(trap, fd uintptr) {
	for d.errno = unix.EINTR; d.errno == unix.EINTR; {
		d.n, _, d.errno = unix.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&d.header)), unix.MSG_DONTWAIT) //nolint:gosec // system call argument
	}
}

func (d *datagram) prepare(b, oob []byte, addrLen uint32) {
	d.data.Base = unsafe.SliceData(b) //nolint:gosec // system call argument
	d.data.SetLen(len(b))
	d.header = unix.Msghdr{Name: &d.addr[0], Namelen: addrLen, Iov: &d.data, Iovlen: 1, Control: unsafe.SliceData(oob)} //nolint:gosec // system call argument
	d.header.SetControllen(len(oob))
}

// trySend sends b without blocking and reports whether it succeeded. If not, the caller repeats the send through
// package net, which waits for buffer space or reports the error.
func trySend(socket syscall.RawConn, b, oob []byte, to netip.AddrPort) bool {
	if to.Addr().Zone() != "" {
		return false
	}
	d, ok := datagrams.Get().(*datagram)
	if !ok {
		d = newDatagram()
	}
	defer datagrams.Put(d)
	d.prepare(b, oob, putSockaddr(&d.addr, to))
	return socket.Control(d.sendmsg) == nil && d.errno == 0
}

// tryReceive reads into b and oob without blocking, and returns false if the socket is empty. It does not retain b.
func (d *datagram) tryReceive(fd uintptr, b, oob []byte) bool {
	d.prepare(b, oob, unix.SizeofSockaddrInet6)
	d.call(unix.SYS_RECVMSG, fd)
	d.data.Base = nil
	return d.errno != unix.EAGAIN
}

// received returns the result of tryReceive.
func (d *datagram) received() (n, oobn int, from netip.AddrPort, err error) {
	if d.errno != 0 {
		return 0, 0, from, &net.OpError{Op: "read", Net: "udp", Err: os.NewSyscallError("recvmsg", d.errno)}
	}
	return int(d.n), int(d.header.Controllen), sockaddr(&d.addr), nil
}

// sockaddr decodes a sockaddr_in or sockaddr_in6. An IPv6 zone is returned as the interface's index, not its name.
func sockaddr(b *[unix.SizeofSockaddrInet6]byte) netip.AddrPort {
	port := binary.BigEndian.Uint16(b[2:])
	if binary.NativeEndian.Uint16(b[:]) == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(b[4:])), port)
	}
	ip := netip.AddrFrom16([16]byte(b[8:]))
	if zone := binary.NativeEndian.Uint32(b[24:]); zone != 0 {
		ip = ip.WithZone(strconv.FormatUint(uint64(zone), 10))
	}
	return netip.AddrPortFrom(ip, port)
}

// putSockaddr encodes a sockaddr_in or sockaddr_in6 and returns its length. Dual-stack sockets accept both.
func putSockaddr(b *[unix.SizeofSockaddrInet6]byte, to netip.AddrPort) uint32 {
	clear(b[:])
	binary.BigEndian.PutUint16(b[2:], to.Port())
	ip := to.Addr().As16()
	if to.Addr().Unmap().Is4() {
		binary.NativeEndian.PutUint16(b[:], unix.AF_INET)
		copy(b[4:], ip[12:])
		return unix.SizeofSockaddrInet4
	}
	binary.NativeEndian.PutUint16(b[:], unix.AF_INET6)
	copy(b[8:], ip[:])
	return unix.SizeofSockaddrInet6
}
