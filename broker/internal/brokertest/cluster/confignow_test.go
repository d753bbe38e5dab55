package cluster

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestConfiguredClockIsTrusted(t *testing.T) {
	t.Parallel()
	var seconds atomic.Int64
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir, func(c *broker.Config) { c.Now = func() time.Time { return time.Unix(1e9+seconds.Load(), 0) } })
	r.Create(admin.StreamSpec{Name: brokertest.Named("s")})
	c := r.Client()
	brokertest.PublishNumbers(t, c, "s", 0, 1)
	seconds.Store(7200)
	brokertest.PublishNumbers(t, c, "s", 1, 1)
	events, _, err := c.Read(brokertest.Bounded(t), brokertest.StreamOf("s"), client.ReadConfig{From: 1})
	if err != nil || len(events) != 1 || events[0].Metadata.Time.Unix() != 1e9+7200 {
		t.Errorf("read %+v, %v; want one record with the configured time", events, err)
	}
	_ = c.Close()
	r.Stop()
	if _, err := os.Stat(filepath.Join(dir, datadir.ClockFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the clock was stored: %v", err)
	}
}

func TestConfiguredClockIsNotPolledOrCompared(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var calls atomic.Int64
		c := brokertest.NewCluster(t)
		a := brokertest.AddMember(c, "a", func(cfg *broker.Config) {
			cfg.Now = func() time.Time {
				calls.Add(1)
				return time.Now().Add(tenDays)
			}
		}).Start()
		b := brokertest.AddMember(c, "b").Start()
		c.AwaitInSync()
		before := calls.Load()
		time.Sleep(25 * time.Second)
		if n := calls.Load() - before; n > 0 {
			t.Errorf("an idle broker read the clock %d times", n)
		}
		wantClockProblem(t, a, "")
		wantClockProblem(t, b, "")
	})
}
