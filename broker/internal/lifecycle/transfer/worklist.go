package transfer

import (
	"context"
	"sync"
	"time"

	"felix.dev/felix/broker/route"
	"felix.dev/felix/internal/base/sleep"
)

// worklist is a set of shards that need attention. It holds each shard at most once.
type worklist struct {
	keys  sync.Map // route.Key to struct{}
	added chan struct{}
}

func newWorklist() *worklist { return &worklist{added: make(chan struct{}, 1)} }

func (w *worklist) add(key route.Key) {
	w.keys.Store(key, struct{}{})
	sleep.Wake(w.added)
}

// run calls handle for each added shard until ctx ends. If handle returns false, it is called again within interval.
func (w *worklist) run(ctx context.Context, interval time.Duration, handle func(context.Context, route.Key) (done bool)) {
	var retry <-chan time.Time
	for {
		select {
		case <-w.added:
		case <-retry:
		case <-ctx.Done():
			return
		}
		retry = nil
		var again []route.Key
		for item := range w.keys.Range {
			w.keys.Delete(item)
			if key, ok := item.(route.Key); ok && ctx.Err() == nil && !handle(ctx, key) {
				again = append(again, key)
			}
		}
		for _, key := range again {
			w.keys.Store(key, struct{}{})
		}
		if len(again) > 0 {
			retry = time.After(interval)
		}
	}
}
