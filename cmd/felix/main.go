package main

import (
	"os"

	"felix.dev/felix/cmd/felix/internal/cli"
	"felix.dev/felix/internal/buildinfo"
)

// version is set by the linker.
var version = buildinfo.Unstamped

func main() { os.Exit(cli.Main(buildinfo.Version(version))) }
