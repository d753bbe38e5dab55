// Package felix implements the felix commands: flags, help and output. Each command resolves its settings and
// delegates to the broker or client packages.
//
// Results go to standard output. Notices, progress, summaries and errors go to standard error. An error is one line
// and ends with a remedy if one is known. docs/reference/scripting.md specifies the exit statuses and JSON output.
// TestCLIReference generates docs/reference/cli.md from the command tree.
//
// [Main] is called once, from the main goroutine. Commands access standard streams and environment variables
// through an [Env], so tests can run them concurrently with [Run].
package felix
