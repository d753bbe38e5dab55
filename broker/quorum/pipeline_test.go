package quorum

import (
	"context"
	"testing"
	"time"

	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// disableFailover disables the timers that would replace a leader whose disk is held.
func disableFailover(cfg *NodeConfig) {
	cfg.AppendTimeout, cfg.ProposeTimeout = time.Hour, time.Hour
}

func TestPipelineSendsBacklogLargerThanOneRequest(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *NodeConfig) {
			disableFailover(cfg)
			cfg.Timings.Commit = time.Hour // this timer would send the remainder
		})
		leader := c.put("before")
		c.settled()
		entered, release := leader.disk.Hold(faultfs.OpDatasync, inWAL)
		defer release()
		last := leader.group.Propose([]byte("delays the others"))
		<-entered
		for range 4 {
			last = leader.group.Propose(make([]byte, maxRequestBytes*2/3))
		}
		release()
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		if _, err := last.Wait(ctx); err != nil {
			t.Fatal(err)
		}
		c.settled()
	})
}
