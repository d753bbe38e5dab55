package rawio

import (
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// parked is the process's set of parked sockets.
var parked poller

// poller waits for many sockets on one goroutine. That goroutine and its epoll instance exist only while a socket is
// parked.
type poller struct {
	mu      sync.Mutex
	epoll   *os.File // nil if readers is empty
	fd      int      // the descriptor of epoll
	readers map[int32]*Reader
}

// add reports whether it has parked r. It fails if r was interrupted, or if the kernel is out of resources.
func (p *poller) add(r *Reader) (added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.interrupted.Load() || p.epoll == nil && !p.open() {
		return false
	}
	_ = r.raw.Control(func(fd uintptr) { // fails only if the socket is closed
		r.fd = int32(fd)
		if added = p.readers[r.fd] == nil && p.arm(r.fd) == nil; added {
			p.readers[r.fd] = r
		}
	})
	p.closeIfEmpty()
	return added
}

// arm requests one event for a socket. The socket stays registered until it is closed, which makes parking it again cheap.
func (p *poller) arm(fd int32) error {
	event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT, Fd: fd}
	if unix.EpollCtl(p.fd, unix.EPOLL_CTL_MOD, int(fd), &event) == nil {
		return nil
	}
	return unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, int(fd), &event)
}

// interrupt resumes r if it is parked.
func (p *poller) interrupt(r *Reader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readers[r.fd] == r {
		p.resume(r)
	}
}

// resume removes r and starts its callback. The caller holds mu.
func (p *poller) resume(r *Reader) {
	delete(p.readers, r.fd)
	p.closeIfEmpty()
	go runOnLargeStack(r.resume)
}

// runOnLargeStack grows the stack before it calls f. Growing it in the middle of a TLS read would copy many frames, twice.
func runOnLargeStack(f func()) {
	growStack(0)
	f()
}

//go:noinline
func growStack(i int) byte {
	var frame [4 << 10]byte
	frame[i] = 1
	return frame[len(frame)-1-i]
}

func (p *poller) open() bool {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return false
	}
	_ = unix.SetNonblock(fd, true) // makes NewFile register the descriptor with the runtime; SetDeadline verifies that
	epoll := os.NewFile(uintptr(fd), "epoll")
	raw, err := epoll.SyscallConn()
	if err != nil || epoll.SetDeadline(time.Time{}) != nil {
		_ = epoll.Close()
		return false
	}
	p.epoll, p.fd, p.readers = epoll, fd, map[int32]*Reader{}
	go p.run(raw)
	return true
}

func (p *poller) closeIfEmpty() {
	if len(p.readers) == 0 && p.epoll != nil {
		_ = p.epoll.Close() // ends run
		p.epoll, p.readers = nil, nil
	}
}

// run resumes readable sockets until the epoll instance is closed. A stale event can resume a socket needlessly, which
// is harmless.
func (p *poller) run(epoll syscall.RawConn) {
	var events [128]unix.EpollEvent
	var n int
	poll := func(fd uintptr) bool {
		n = readyEvents(fd, events[:]) // an interrupted call returns -1 and is repeated
		return n != 0
	}
	for epoll.Read(poll) == nil {
		p.mu.Lock()
		for _, event := range events[:max(n, 0)] {
			if r := p.readers[event.Fd]; r != nil {
				p.resume(r)
			}
		}
		p.mu.Unlock()
	}
}

// readyEvents calls epoll_wait and returns at once. It does not notify the Go scheduler, whose sysmon thread would wake up
// and then poll every 20 µs.
func readyEvents(epoll uintptr, events []unix.EpollEvent) int {
	n, _, _ := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, epoll, uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0) //nolint:gosec // system call argument
	return int(n)
}
