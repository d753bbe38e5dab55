package stream

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func TestKeyIndexFindsEveryTermThroughChurn(t *testing.T) {
	const terms = 2000
	var x keyIndex
	rng, model := rand.New(rand.NewPCG(1, 0)), map[string][]*keyFeed{}
	for step := range 20 * terms {
		term := strconv.Itoa(rng.IntN(terms))
		if feeds := model[term]; len(feeds) > 0 && rng.IntN(3) > 0 {
			x.remove(term, feeds[0])
			model[term] = feeds[1:]
		} else {
			f := new(keyFeed)
			x.add(term, f)
			model[term] = append(feeds, f)
		}
		for _, term := range []string{term, strconv.Itoa(rng.IntN(terms))} {
			var got []*keyFeed
			if hash, ok := x.mayContain([]byte(term)); ok {
				lookups := []termLookup{{&x, []byte(term), hash}}
				prefetchFeeds(lookups)
				got = lookups[0].feeds()
			}
			if !slices.Equal(got, model[term]) {
				t.Fatalf("step %d: %q has %d feeds, want %d", step, term, len(got), len(model[term]))
			}
		}
	}
	if size := 8 * len(x.bloom); size > 4*terms {
		t.Errorf("the Bloom filter has %d bytes for at most %d terms", size, terms)
	}
}
