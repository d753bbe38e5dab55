//go:build chaos

package process

import (
	"testing"

	"felix.dev/felix/internal/base/cgroup"
	"felix.dev/felix/internal/testkit"
)

type memoryCgroup struct{ *cgroup.Memory }

// newMemoryCgroup creates a cgroup that is removed when the test ends. Its processes must have exited by then.
func newMemoryCgroup(t *testing.T, limit int64) *memoryCgroup {
	t.Helper()
	g, err := cgroup.NewMemory(limit)
	testkit.Must(t, err)
	t.Cleanup(func() {
		if err := g.Remove(); err != nil {
			t.Error(err)
		}
	})
	return &memoryCgroup{g}
}

// newCPUCgroup is like newMemoryCgroup, for a CPU limit.
func newCPUCgroup(t *testing.T) cgroup.Group {
	t.Helper()
	g, err := cgroup.New("cpu")
	testkit.Must(t, err)
	t.Cleanup(func() {
		if err := g.Remove(); err != nil {
			t.Error(err)
		}
	})
	return g
}

func (g *memoryCgroup) oomKills(t *testing.T) int {
	t.Helper()
	n, err := g.OOMKills()
	testkit.Must(t, err)
	return n
}
