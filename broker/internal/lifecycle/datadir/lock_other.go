//go:build !unix

package datadir

import "os"

// lockFile does nothing, because this platform has no lock that is released when the process exits.
func lockFile(*os.File) error { return nil }
