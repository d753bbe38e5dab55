package wal

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"felix.dev/felix/broker/vfs/faultfs"
)

func openStores(t *testing.T, cacheBytes int64, n int) []*Entries {
	t.Helper()
	cfg := testConfig(faultfs.New(1))
	cfg.CacheBytes = cacheBytes
	l, _ := mustOpen(t, cfg)
	stores := make([]*Entries, n)
	for i := range stores {
		stores[i] = mustEntries(t, l, fmt.Sprint("g", i))
	}
	return stores
}

func TestBusyStoreUsesTheWholeCache(t *testing.T) {
	const size, fitting = 200, 20
	stores := openStores(t, fitting*(size+entryOverhead), 8)
	for _, e := range stores { // each store is busy in turn
		for i := uint64(1); i <= 2*fitting; i++ {
			must(t, e.Append([]Entry{{Index: i, Term: 1, Data: make([]byte, size)}}))
		}
		if got := len(e.cache.entries); got != fitting {
			t.Fatalf("cached entries of %s: got %d, want %d", e.key, got, fitting)
		}
	}
}

func TestCacheStaysWithinItsLimitAndMatchesTheFiles(t *testing.T) {
	const limit = 4000
	random, stores := rand.New(rand.NewPCG(1, 2)), openStores(t, limit, 3)
	for term := uint64(1); term <= 500; term++ {
		e := stores[random.IntN(len(stores))]
		inside := e.First() + random.Uint64N(e.Last()-e.First()+2)
		switch random.IntN(8) {
		case 0:
			must(t, e.TruncateFrom(inside))
		case 1:
			must(t, e.TruncateTo(inside))
		default:
			must(t, e.Append(entryRange(e.Last()+1, e.Last()+1+random.Uint64N(4), term, random.IntN(600))))
		}
		total := int64(0)
		for _, s := range stores {
			for i, cached := range s.cache.entries {
				total += cachedSize(&cached)
				ref := len(s.refs) - len(s.cache.entries) + i
				stored, err := s.read(s.refs[ref], s.First()+uint64(ref))
				must(t, err)
				if diff := diffEntries([]Entry{stored}, []Entry{cached}); diff != "" {
					t.Fatalf("step %d: cached entry of %s (-want +got):\n%s", term, s.key, diff)
				}
			}
		}
		if total > limit {
			t.Fatalf("step %d: cached bytes: got %d, want at most %d", term, total, limit)
		}
	}
}
