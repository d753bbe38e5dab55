//go:build compat

package compat

import (
	"go/version"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit/proc"
	"felix.dev/felix/test/release/release"
)

// The go command raises the go line to that of any dependency, so this also limits the upgrades of dependencies.
func TestRequiredGoVersionDoesNotRise(t *testing.T) {
	t.Parallel()
	required := func(t *testing.T, b *build) string {
		printed := proc.Runner{Dir: b.dir, Env: release.BuildEnv}.Run(t, "go", "list", "-m", "-f", "go{{.GoVersion}}")
		return strings.TrimSpace(printed)
	}
	forEachRelease(t, func(t *testing.T, released *build) {
		got, want := required(t, current), required(t, released)
		if version.Compare(got, want) > 0 {
			t.Errorf("go line of go.mod: got %s, want at most the release's %s", got, want)
		}
	})
}
