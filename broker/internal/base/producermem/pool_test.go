package producermem

import (
	"testing"

	"felix.dev/felix/broker/internal/base/memory"
)

func TestOwnerAboveItsLimitDividesItBetweenShards(t *testing.T) {
	budget := memory.New(12e6, nil) // the limits are 1,200,000, 900,000 and 600,000 bytes
	p := NewPool(budget)
	steps := []struct {
		name        string
		owner       Owner
		bytes, want int64
	}{
		{"within all limits", Owner{"a", "n", "x"}, 4e5, MaxShardBytes},
		{"above the stream's limit", Owner{"a", "n", "x"}, 4e5, 6e5 / 2},
		{"of another stream", Owner{"a", "n", "y"}, 1e5, MaxShardBytes},
		{"above the tenant's limit", Owner{"a", "n", "y"}, 1e5, 9e5 / 4},
		{"of another tenant", Owner{"b", "n", "x"}, 2e5, MaxShardBytes},
		{"above the broker's limit", Owner{"b", "n", "x"}, 1e5, 12e5 / 6},
	}
	for _, s := range steps {
		if got := p.Resize(s.owner, 0, s.bytes); got != s.want {
			t.Errorf("allowance of a shard %s: got %d, want %d", s.name, got, s.want)
		}
	}
	for _, s := range steps {
		p.Resize(s.owner, s.bytes, 0)
	}
	if got := budget.Used(memory.Producers); got != 0 || len(p.used) != 0 {
		t.Errorf("after releasing all shards: got %d bytes and %d owners, want none", got, len(p.used))
	}
}
