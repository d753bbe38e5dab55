// Package sockerr classifies socket errors on every operating system. On Windows, syscall.ECONNREFUSED and its like are
// placeholders that no system call returns, so comparing with them is not enough. The functions are pure.
package sockerr
