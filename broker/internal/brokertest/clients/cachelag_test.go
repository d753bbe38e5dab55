//go:build !race

package clients

import (
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// Exceeding the 64 MiB lag limit takes minutes under the race detector.
func TestLaggedWatchResumesWithoutLoss(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		core := brokertest.NewCluster(t).AddStandalone("core").Start()
		brokertest.CreateStream(t, core, brokertest.CacheSpec("c", "Durable", 1))
		c := core.Client(func(cfg *client.Config) { cfg.Transport = client.TransportTCP }).Cache("default", "c")
		lagged := 0
		w := startWatch(t, c, client.WatchConfig{OnLagged: func(uint32) { lagged++ }})
		w.expect("ready")
		const puts = 80
		for i := range puts {
			brokertest.PutKey(t, c, "k", fmt.Sprint(i, strings.Repeat(" ", 1<<20)))
		}
		for i := range puts {
			w.expect(fmt.Sprint("put k ", i))
		}
		if lagged != 1 {
			t.Errorf("lagged %d times", lagged)
		}
	})
}
