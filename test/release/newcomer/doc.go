// Package newcomer runs the commands of README.md and the getting-started pages as a new user would.
//
// A comment on the line before a fenced block marks the block for testing:
//
//	<!-- test: PATH -->                  commands that must succeed
//	<!-- test: PATH, until Ctrl-C -->    a server; the following blocks run in a second terminal
//	<!-- test: PATH, file NAME -->       the contents of a file
//
// PATH names a sequence of blocks. The path "laptop" runs in a clean clone (build tag newcomer, `make test-newcomer`),
// and the path "cluster" runs in test/kube/e2e. Commands run unchanged, with two exceptions: `make test` is left to its own
// CI step, and a name in the test cluster's registry replaces [Image].
package newcomer
