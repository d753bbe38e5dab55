package quorum

import (
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

func TestGroupContinuesAfterFailedTransfer(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(c *cluster, target *host){
		"target is down and up to date": func(_ *cluster, target *host) { target.kill() },
		"target is down and behind": func(c *cluster, target *host) {
			target.kill()
			for range 2 * pipelineDepth {
				c.put("missed", c.others(target)...)
			}
		},
		"target's disk hangs": func(c *cluster, target *host) {
			_, release := target.disk.Hold(faultfs.OpDatasync, inWAL)
			c.t.Cleanup(release)
			for range 2 * pipelineDepth {
				c.put("missed", c.others(target)...)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				leader := c.put("first")
				c.settled()
				target := c.others(leader)[0]
				fail(c, target)
				for range 2 {
					if err := leader.group.Transfer(t.Context(), target.self()); err == nil {
						t.Fatal("transfer succeeded")
					}
				}
				if _, err := leader.group.Propose([]byte("after")).Wait(t.Context()); err != nil {
					t.Fatalf("proposal after the failed transfers: %v", err)
				}
				if err := leader.group.Transfer(t.Context(), c.others(leader, target)[0].self()); err != nil {
					t.Errorf("transfer to the healthy follower: %v", err)
				}
			})
		})
	}
}
