// Command felix contains the Felix broker, a command-line client, demos and benchmarks. The commands are
// implemented in internal/cli/felix and documented in docs/reference/cli.md.
package main
