//go:build !unix

package datadir

import "os"

// lockFile trusts the operator where the system has no lock that ends with its
// process.
func lockFile(*os.File) error { return nil }
