package gctune

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// sampleInterval is the longest time between adjustments. GOGC is also adjusted after each collection.
const sampleInterval = time.Second

// Start adjusts GOGC in the background. The returned function stops the adjustments and restores the default. Start
// does nothing if the GOGC environment variable is set.
func Start() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
		debug.SetGCPercent(defaultPercent)
	}
}

func run(ctx context.Context) {
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	collected := nextCollection()
	var nextRelease time.Time
	for current, last := defaultPercent, readSample(); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-collected:
			collected = nextCollection()
			ticker.Reset(sampleInterval)
		}
		now := readSample()
		rate := (now.allocated - last.allocated) / max(now.at.Sub(last.at), time.Millisecond).Seconds()
		if wanted := targetPercent(now.live, rate); worthChanging(current, wanted) {
			current = wanted
			debug.SetGCPercent(wanted)
		}
		if now.at.After(nextRelease) && worthReleasing(now.live, now.resident, current) {
			debug.FreeOSMemory()
			nextRelease = now.at.Add(releasePause(time.Since(now.at)))
		}
		last = now
	}
}

// nextCollection returns a channel that is closed after the next garbage collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(done chan struct{}) { close(done) }, done)
	return done
}

type sample struct {
	at                        time.Time
	allocated, live, resident float64
}

func readSample() sample {
	return sample{
		at:        time.Now(),
		allocated: sumMetrics("/gc/heap/allocs:bytes"),
		live:      sumMetrics("/gc/heap/live:bytes", "/gc/scan/stack:bytes", "/gc/scan/globals:bytes"),
		resident:  sumMetrics("/memory/classes/heap/objects:bytes", "/memory/classes/heap/free:bytes"),
	}
}

func sumMetrics(names ...string) (total float64) {
	samples := make([]metrics.Sample, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)
	for _, s := range samples {
		total += float64(s.Value.Uint64())
	}
	return total
}
