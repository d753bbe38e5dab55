package kafka

import (
	"log/slog"
	"testing"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/metrics"
)

func TestLimitsFollowAResize(t *testing.T) {
	var svc service.Service
	svc.Metrics = new(metrics.Metrics)
	svc.Memory = memory.New(384<<20, slog.New(slog.DiscardHandler))
	s := NewServer(&svc, nil, &Config{})
	defer s.batches.close()
	for size, want := range map[int64][3]int64{256 << 20: {32 << 20, 16 << 20, 4 << 20}, 1 << 30: {maxProduceBytes, batchCacheBytes, batchFilesBytes}} {
		svc.Memory.Resize(size)
		if got := [3]int64{s.maxRequestBytes.Current(), s.batches.limit.Current(), s.batches.files.limit.Current()}; got != want {
			t.Errorf("limits of requests, batches and files with a budget of %d: got %d, want %d", size, got, want)
		}
	}
}
