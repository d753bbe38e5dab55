package fragmentation

import (
	"context"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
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
		for ctx.Err() == nil {
			metrics.Read(sample)
			Bytes.Store(int64(sample[0].Value.Uint64()))
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
