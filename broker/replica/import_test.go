package replica

import (
	"sync/atomic"
	"testing"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
)

func TestGoldenImport(t *testing.T) {
	in := standbyImport(0, 3)
	in.SkipTo, in.TimeMicros = seglog.MinGapEnd, 4
	entry, err := encodeImport(testKey(1), in)
	testkit.Must(t, err)
	golden(t, "entry-import", entry)
}

type writeBehindCounter struct {
	Log
	calls *atomic.Int64
}

func (l writeBehindCounter) WriteBehind() { l.calls.Add(1) }

func TestOnlyStandbysWriteBehind(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var calls atomic.Int64
		b := newFixture(t, 1, func(cfg *Config) {
			open := cfg.OpenLog
			cfg.OpenLog = func(o Opening) (Log, error) {
				log, err := open(o)
				return writeBehindCounter{log, &calls}, err
			}
		})
		k := b.lead(0)
		key := b.openShard(k, 0, Opening{})
		k.mustPublish(key, "own")
		_, err := k.shard(key).SetRole(t.Context(), stream.Role{Standby: true, Epoch: 2})
		testkit.Must(t, err)
		_, err = k.g.Import(t.Context(), key, standbyImport(2, 1))
		testkit.Must(t, err)
		if got := calls.Load(); got != 1 {
			t.Errorf("calls of WriteBehind after a publish and an import: got %d, want 1", got)
		}
	})
}
