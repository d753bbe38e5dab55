package seglog

import "sort"

// Times maps the offsets of consecutive batches to their append times.
type Times []timeChange

type timeChange struct {
	base   uint64
	micros int64
}

// Set returns t with micros as the time of all offsets at or after base. It may modify the elements of t.
func (t Times) Set(base uint64, micros int64) Times {
	for len(t) > 0 && t[len(t)-1].base >= base {
		t = t[:len(t)-1]
	}
	if len(t) > 0 && t[len(t)-1].micros == micros {
		return t
	}
	return append(t, timeChange{base, micros})
}

// At returns the time of offset in Unix microseconds, or 0 if it is unknown.
func (t Times) At(offset uint64) int64 {
	i := sort.Search(len(t), func(i int) bool { return t[i].base > offset })
	if i == 0 {
		return 0
	}
	return t[i-1].micros
}
