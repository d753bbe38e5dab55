//go:build !linux

package datadir

import (
	"errors"

	"felix.dev/felix/broker/vfs"
)

func fallocate(vfs.File, int64, int64) error { return errors.ErrUnsupported }
