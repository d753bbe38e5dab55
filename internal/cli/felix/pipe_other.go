//go:build !linux

package felix

import "os"

// shrinkPipe does nothing, because only Linux can resize a pipe.
func shrinkPipe(*os.File) {}
