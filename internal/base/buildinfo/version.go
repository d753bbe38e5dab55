package buildinfo

import (
	_ "embed" // for VERSION
	"runtime/debug"
	"strings"
)

//go:generate ../../../hack/version.sh --write

// release is the only source of this release's number.
//
//go:embed VERSION
var release string

// Unstamped is the value of main.version in a binary that was linked without -X main.version.
const Unstamped = "dev"

// Version returns the version set by the linker. If none was set, as with "go install", it returns the module version
// that Go derived from a tag. Without a tag, it returns the release's number.
func Version(stamped string) string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Version
	}
	return choose(stamped, module)
}

func choose(stamped, module string) string {
	switch {
	case stamped != Unstamped:
		return stamped
	case module == "", module == "(devel)", strings.HasPrefix(module, "v0.0.0-"):
		return strings.TrimSpace(release)
	}
	return module
}
