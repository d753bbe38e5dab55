package quorum

import (
	"fmt"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestReplicatesToThreeServers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i := range 20 {
			c.put(fmt.Sprint("entry ", i))
		}
		c.settled()
	})
}

func TestFailover(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i := range 3 {
			old := c.put(fmt.Sprint("entry ", i))
			old.kill()
			rest := c.others(old)
			c.put(fmt.Sprint("after ", i), rest...)
			old.restart()
			c.settled()
		}
	})
}
