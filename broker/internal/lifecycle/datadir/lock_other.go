//go:build !unix

package datadir

import (
	"errors"
	"os"
)

// lockFile fails, because locking and syncing a directory are not implemented for this platform.
func lockFile(*os.File) error { return errors.New("a data directory requires Linux or macOS") }
