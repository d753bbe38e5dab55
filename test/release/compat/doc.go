// Package compat checks the working tree against every released commit: public interfaces, stored data and rolling
// upgrades. docs/reference/compatibility.md lists the guarantees.
//
// The tests need the build tag compat, bin/felix, PostgreSQL and the released commits in the git history.
// Run them with "make test-compat".
package compat
