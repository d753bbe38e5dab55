package rawio

import (
	"net"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// throttledBytes is the most that a throttled socket passes to the kernel at once. It fits 4 KiB and their framing.
const throttledBytes = 5 << 10

// The calls in this file fail only on a closed socket, which has no queue.

func measurableSocket(conn net.Conn) syscall.RawConn { return rawSocket(conn) }

func hasUnsent(raw syscall.RawConn) (unsent bool) {
	_ = raw.Control(func(fd uintptr) { unsent = queueLength(fd, unix.SIOCOUTQNSD) > 0 })
	return unsent
}

// sampleQueue returns the memory of the unacknowledged data, or 0 if all data was sent. The peer is then keeping up.
func sampleQueue(fd uintptr) int64 {
	if queueLength(fd, unix.SIOCOUTQNSD) > 0 {
		return max(queueLength(fd, unix.SIOCOUTQ), queueMemory(fd))
	}
	return 0
}

func queueLength(fd, request uintptr) int64 {
	var n int32
	_, _, _ = unix.RawSyscall(unix.SYS_IOCTL, fd, request, uintptr(unsafe.Pointer(&n))) //nolint:gosec // system call argument
	return int64(n)
}

// queueMemory includes the overhead of each packet, which a small receive window multiplies. It returns 0 if unsupported.
func queueMemory(fd uintptr) int64 {
	var info [unix.SK_MEMINFO_VARS]uint32
	size := uint32(unsafe.Sizeof(info))
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO, uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0) //nolint:gosec // system call arguments
	return int64(info[unix.SK_MEMINFO_WMEM_QUEUED]) + int64(int32(info[unix.SK_MEMINFO_FWD_ALLOC]))
}

func acknowledgedBytes(raw syscall.RawConn) (n uint64) {
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = info.Bytes_acked
		}
	})
	return n
}

func discardOnClose(raw syscall.RawConn, on bool) {
	var linger unix.Linger
	if on {
		linger.Onoff = 1
	}
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &linger) })
}

func shutdown(raw syscall.RawConn) {
	_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
}

// writeThrottled writes p in small parts without blocking. The kernel checks its limit on unsent bytes only when it
// starts a buffer, which can grow to 64 KiB. MSG_EOR makes it start a buffer for each part.
func writeThrottled(fd uintptr, p []byte) (written int) {
	for written < len(p) {
		n, err := unix.SendmsgN(int(fd), p[written:min(written+throttledBytes, len(p))], nil, nil, unix.MSG_EOR)
		if err != nil {
			break
		}
		written += n
	}
	return written
}
