package egress

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarmSlack makes the alarm fire after the runtime timer that has the same deadline.
const alarmSlack = 5 * time.Microsecond

// alarm is a timerfd in the runtime's network poller. Nothing reads it: the event alone makes the scheduler check its
// timers. If it cannot be created or set, timers only lose precision.
type alarm struct {
	file   *os.File // created on first use
	fd     int
	closed bool
}

func (a *alarm) set(after time.Duration) {
	if a.closed {
		return
	}
	if a.file == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		a.file, a.fd = os.NewFile(uintptr(fd), "flush alarm"), fd
	}
	_ = unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(after, 0) + alarmSlack))}, nil)
}

func (a *alarm) close() {
	if a.closed = true; a.file != nil {
		_ = a.file.Close()
	}
}
