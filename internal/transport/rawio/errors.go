package rawio

import "syscall"

// ErrWouldBlock reports that a socket has no data. It is a temporary net.Error, after which crypto/tls can resume a
// read.
var ErrWouldBlock error = syscall.EAGAIN
