package client

import (
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/fakebroker"
)

// The cache may have been recreated with shards that the watch does not follow.
func TestWatchDoesNotRestartWithoutTheShardCount(t *testing.T) {
	b := startBroker(t, fakebroker.Config{Hooks: fakebroker.Hooks{Request: func(m wire.Message) wire.Message {
		if _, ok := m.(*wire.StreamShards); ok {
			return &wire.ErrorMsg{Message: "shutting down", Code: "draining", Retry: "retry"}
		}
		return nil
	}}})
	w := &cacheWatcher{cache: dial(t, configFor(b)).Cache("default", "c"), totalShards: 1}
	err := w.restartFromSnapshot(testContext(t), 0)
	if e := as[*Error](t, err); e.Code != wire.CodeDraining || !resendable(err) {
		t.Errorf("got %+v, want the retryable error of the shard request", e)
	}
}
