//go:build !race

package broker

import (
	"fmt"
	"strings"
	"testing"

	"felix.dev/felix/client"
)

// Exceeding the 64 MiB lag limit takes minutes under the race detector, so `make test` runs this separately.
func TestLaggedWatchResumesWithoutLoss(t *testing.T) {
	t.Parallel()
	core := newTestCluster(t).lone("core", func(cfg *Config) { cfg.Egress.SlowConsumerTimeout = Duration(testWait) }).start()
	core.create(cacheSpec("c", "Durable", 1))
	c := core.client(func(cfg *client.Config) { cfg.Transport = client.TransportTCP }).Cache("default", "c")
	lagged := 0
	w := startWatch(t, c, client.WatchConfig{OnLagged: func(uint32) { lagged++ }})
	w.expect("ready")
	const puts = 80
	for i := range puts {
		putKey(t, c, "k", fmt.Sprint(i, strings.Repeat(" ", 1<<20)))
	}
	for i := range puts {
		w.expect(fmt.Sprint("put k ", i))
	}
	if lagged != 1 {
		t.Errorf("lagged %d times", lagged)
	}
}
