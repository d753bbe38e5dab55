package fragmentation

import (
	"context"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"felix.dev/felix/internal/base/sleep"
)

// Bytes is the free space in the heap's partly used pages. It is 0 unless Measure is active.
var Bytes atomic.Int64

// Measure updates Bytes every second until stop is called.
func Measure() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		defer Bytes.Store(0)
		sample := []metrics.Sample{{Name: "/memory/classes/heap/unused:bytes"}}
		for {
			metrics.Read(sample)
			Bytes.Store(int64(sample[0].Value.Uint64()))
			if sleep.For(ctx, time.Second) != nil {
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
