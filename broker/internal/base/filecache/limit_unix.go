//go:build unix

package filecache

import "syscall"

func processLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return assumedLimit
	}
	return int(min(limit.Cur, 1<<20))
}
