package buildinfo

import "runtime/debug"

// Unstamped is the version of a binary that was linked without -X main.version.
const Unstamped = "dev"

// Version returns the version set by the linker. If none was set, as with "go install", it returns the
// module version recorded in the binary, or Unstamped if there is none.
func Version(stamped string) string {
	if stamped != Unstamped {
		return stamped
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return Unstamped
}
