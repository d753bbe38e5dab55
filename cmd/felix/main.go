package main

import (
	"os"

	"felix.dev/felix/internal/base/buildinfo"
	"felix.dev/felix/internal/cli/felix"
)

// version is set by the linker.
var version = buildinfo.Unstamped

func main() { os.Exit(felix.Main(buildinfo.Version(version))) }
