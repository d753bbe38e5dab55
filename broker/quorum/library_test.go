package quorum

import (
	"os"
	"regexp"
	"testing"

	"felix.dev/felix/internal/testkit"
)

// This package rewrites and fabricates requests, and relies on behaviour that hashicorp/raft does not document: which terms
// it caches, when it empties the log, and in which order it changes its term and state. Another version can compile and
// pass most tests while it loses entries.
func TestRaftLibraryVersionIsPinned(t *testing.T) {
	const want = "github.com/hashicorp/raft v1.8.0"
	mod, err := os.ReadFile("../../go.mod")
	testkit.Must(t, err)
	// A replace directive is a second match.
	got := regexp.MustCompile(`github\.com/hashicorp/raft[ \t]+\S+`).FindAllString(string(mod), -1)
	if len(got) != 1 || got[0] != want {
		t.Errorf("go.mod has %q, want only %q. Check every departure in docs/internals/raft-library.md against the "+
			"source of the new version before you update this test.", got, want)
	}
}
