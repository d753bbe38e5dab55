package relay

import (
	"testing"

	"felix.dev/felix/broker/internal/base/memory"
)

func TestHistoryReadersScaleWithTheMemoryBudget(t *testing.T) {
	for budget, want := range map[int64]int{1 << 20: 1, 300 << 20: 100, 8 << 30: DefaultHistoryReaders} {
		if got := ScaledHistoryReaders(memory.New(budget, nil)); got != want {
			t.Errorf("%d readers for a budget of %d, want %d", got, budget, want)
		}
	}
}
