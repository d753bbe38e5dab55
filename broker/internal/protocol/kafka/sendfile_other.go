//go:build !linux

package kafka

import (
	"errors"
	"os"
	"syscall"
)

func createMemoryFile() (*os.File, error) { return nil, errors.ErrUnsupported }

func setCork(syscall.RawConn, int32) {}

func sendFile(syscall.RawConn, *os.File, int64, int) int { return 0 }
