package stream

import (
	"hash/maphash"
	"math/bits"
	"slices"
)

// termsPerWord limits the terms that a keyIndex adds for each word of its Bloom filter before it rebuilds the filter.
const termsPerWord = 8

var keyIndexSeed = maphash.MakeSeed()

// keyIndex maps keys or prefixes to their feeds. Most records match no feed, and a lookup in a large map misses the CPU
// cache. A Bloom filter of 1 to 4 bytes for each term rejects most such keys first. The zero value is an empty index.
type keyIndex struct {
	feeds map[string][]*keyFeed
	bloom []uint64 // its length is a power of two; includes removed terms until the next rebuild
	added int      // number of terms in bloom
}

// probe returns the word of the Bloom filter and the bits in it that stand for a hash.
func (x *keyIndex) probe(hash uint64) (word *uint64, mask uint64) {
	return &x.bloom[hash>>18&uint64(len(x.bloom)-1)], 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63)
}

func (x *keyIndex) lookup(term []byte) []*keyFeed {
	if len(x.feeds) == 0 {
		return nil
	}
	if word, mask := x.probe(maphash.Bytes(keyIndexSeed, term)); *word&mask != mask {
		return nil
	}
	return x.feeds[string(term)]
}

func (x *keyIndex) add(term string, f *keyFeed) {
	if x.feeds == nil {
		x.feeds = map[string][]*keyFeed{}
	}
	if x.feeds[term] = append(x.feeds[term], f); x.added < termsPerWord*len(x.bloom) {
		x.addToBloom(term)
		return
	}
	// Leave capacity for half as many terms again, so that rebuilds take constant time for each added term.
	x.bloom, x.added = make([]uint64, 1<<bits.Len(uint(len(x.feeds)*3/2/termsPerWord))), 0
	for term := range x.feeds {
		x.addToBloom(term)
	}
}

func (x *keyIndex) addToBloom(term string) {
	word, mask := x.probe(maphash.String(keyIndexSeed, term))
	*word |= mask
	x.added++
}

func (x *keyIndex) remove(term string, f *keyFeed) {
	rest := slices.DeleteFunc(x.feeds[term], func(other *keyFeed) bool { return other == f })
	if delete(x.feeds, term); len(rest) > 0 { // deleting first releases the memory of f's copy of the term
		x.feeds[term] = rest
	}
}
