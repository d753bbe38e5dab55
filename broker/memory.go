package broker

import (
	"context"
	"log/slog"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/metrics"
)

const (
	// minMemoryBytes is the smallest Limits.MemoryBytes.
	minMemoryBytes = 16 << 20
	// simulatedMemoryBytes is the default limit in a simulation, whose outcome must not depend on the host.
	simulatedMemoryBytes = 64 << 30
)

func (c *Config) memoryLimit() memory.Limit {
	switch {
	case c.Limits.MemoryBytes > 0:
		return memory.Limit{Bytes: c.Limits.MemoryBytes, Source: memory.FromConfig}
	case c.Network != nil:
		return memory.Limit{Bytes: simulatedMemoryBytes, Source: memory.FromHost}
	}
	return memory.Detect()
}

// GoMemoryLimit returns the value for debug.SetMemoryLimit in a process that runs only this broker. It returns false if
// neither Limits.MemoryBytes nor a cgroup determines the broker's memory. Start does not change the runtime's limit.
func (c *Config) GoMemoryLimit() (int64, bool) {
	l := c.memoryLimit()
	return l.Go(), l.Source == memory.FromConfig || l.Source == memory.FromCgroup
}

func (b *Broker) openMemory(context.Context) error {
	limit := b.cfg.memoryLimit()
	b.memory = memory.New(limit.Budget(), b.log)
	b.log.Debug("memory budget is set", slog.Int64("limit", limit.Bytes), slog.String("source", string(limit.Source)), slog.Int64("budget", limit.Budget()))
	return b.metrics.CollectMemory(limit.Budget(), func() (uses []metrics.MemoryUse) {
		for p := range memory.NumPurposes {
			uses = append(uses, metrics.MemoryUse{Purpose: p.String(), Used: b.memory.Used(p), Limit: b.memory.LimitFor(p), Refusals: b.memory.Refusals(p)})
		}
		return uses
	})
}
