package broker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/metrics"
	"felix.dev/felix/internal/base/heap"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// minMemoryBytes is the smallest Limits.MemoryBytes.
	minMemoryBytes = 16 << 20
	// simulatedMemoryBytes is the default limit in a simulation, whose outcome must not depend on the host.
	simulatedMemoryBytes = 64 << 30
	// memoryCheckInterval is how often the broker reads its cgroup's limit, which changes when a pod is resized in place.
	memoryCheckInterval = time.Second
)

func (c *Config) memoryLimit() memory.Limit {
	switch {
	case c.Limits.MemoryBytes > 0:
		return memory.Limit{Bytes: c.Limits.MemoryBytes, Source: memory.FromConfig}
	case c.Network != nil:
		return memory.Limit{Bytes: simulatedMemoryBytes, Source: memory.FromHost}
	}
	limit, _ := memory.Detect() // the other limits apply if there is no readable cgroup
	return limit
}

// GoMemoryLimit returns the value for debug.SetMemoryLimit in a process that runs only this broker. It returns false if
// neither Limits.MemoryBytes nor a cgroup determines the broker's memory. Start does not change the runtime's limit.
func (c *Config) GoMemoryLimit() (int64, bool) {
	l := c.memoryLimit()
	return l.Go(), l.Source == memory.FromConfig || l.Source == memory.FromCgroup
}

func (b *Broker) openMemory(ctx context.Context) error {
	limit := b.cfg.memoryLimit()
	b.memory = memory.New(limit.Budget(), b.log)
	b.log.Debug("memory budget is set", slog.Int64("limit", limit.Bytes), slog.String("source", string(limit.Source)), slog.Int64("budget", limit.Budget()))
	err := b.metrics.CollectMemory(limit.Budget(), func() (uses []metrics.MemoryUse) {
		for p := range memory.NumPurposes {
			uses = append(uses, metrics.MemoryUse{Purpose: p.String(), Used: b.memory.Used(p), Limit: b.memory.LimitFor(p), Refusals: b.memory.Refusals(p)})
		}
		return uses
	})
	if observe := b.cfg.Tuning.ObserveMemory; observe != nil {
		observe(observedBudget{b.memory})
	}
	if b.cfg.Limits.MemoryBytes == 0 && b.cfg.Network == nil {
		b.watchMemory(ctx, memory.Detect)
	}
	return err
}

// observedBudget implements hooks.MemoryBudget.
type observedBudget struct{ *memory.Budget }

func (o observedBudget) ViewBytes() int64 { return o.Views().Bytes.Load() }

// watchMemory starts a goroutine that resizes the memory budget when the detected limit changes.
func (b *Broker) watchMemory(ctx context.Context, detect func() (memory.Limit, error)) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var task sync.WaitGroup
	task.Go(func() {
		for sleep.For(ctx, memoryCheckInterval) == nil {
			// A failed read, as when file descriptors run out, must not raise the budget to the host's memory.
			if limit, err := detect(); err == nil && limit.Budget() != b.memory.Limit() {
				b.resizeMemory(limit)
			}
		}
	})
	b.stopMemoryWatch = func() {
		cancel()
		task.Wait()
	}
}

func (b *Broker) resizeMemory(limit memory.Limit) {
	b.memory.Resize(limit.Budget())
	heap.ResizeLimit(limit.Go())
	b.metrics.SetMemoryBudget(limit.Budget())
	b.log.Info("memory limit changed", slog.Int64("limit", limit.Bytes), slog.String("source", string(limit.Source)), slog.Int64("budget", limit.Budget()))
}
