package lineage

import (
	"slices"
	"sort"
)

// MaxTerms is the number of most recent terms in an encoded history. Older terms are dropped and become unknown.
const MaxTerms = 1024

// Term is the run of entries that one leader appended.
type Term struct {
	Number uint64 `json:"term"`
	Start  uint64 `json:"start"`     // index of the first entry
	ID     uint64 `json:"id,string"` // random tag chosen by the leader; 0 if the leader's release did not tag terms
}

// History summarizes a log, including its compacted prefix.
type History struct {
	// Terms is sorted by Number and Start. The terms of entries before Terms[0].Start are unknown.
	Terms []Term
	// Commit is a lower bound of the commit index, at most Last.
	Commit uint64
	// Last is the last index. It is math.MaxUint64 for a leader, whose term keeps growing.
	Last uint64
}

// At returns the term of the entry at an index. It returns false if the history does not cover that index.
func (h History) At(index uint64) (Term, bool) {
	terms := h.termsThrough(index)
	if len(terms) == 0 || index > h.Last {
		return Term{}, false
	}
	return terms[len(terms)-1], true
}

func (h History) termsThrough(index uint64) []Term {
	return h.Terms[:sort.Search(len(h.Terms), func(i int) bool { return h.Terms[i].Start > index })]
}

// Prefix returns the terms to store with a snapshot that ends at an index and term.
// It returns nil if the history does not contain that entry.
func (h History) Prefix(index, term uint64) []Term {
	if t, ok := h.At(index); !ok || t.Number != term {
		return nil
	}
	return slices.Clone(h.termsThrough(index))
}

// Accepts reports whether a replica with history h may vote for or follow a server with the other history. Unless a
// volume was rolled back, Accepts rejects only servers that could not win an election anyway. Differences in
// uncommitted entries that Raft can replace are ignored.
func (h History) Accepts(other History) bool {
	return other.Last >= h.Commit && !differAt(h, other, h.Commit) && !haveDuplicateTerm(h, other)
}

// Forked reports whether two histories conflict, which proves that a volume was rolled back. The histories may have
// been read at different times.
func Forked(a, b History) bool {
	return differAt(a, b, min(a.Commit, b.Commit)) || haveDuplicateTerm(a, b)
}

func differAt(a, b History, index uint64) bool {
	x, knownA := a.At(index)
	y, knownB := b.At(index)
	return knownA && knownB && (x.Number != y.Number || x.ID != y.ID)
}

// haveDuplicateTerm reports whether two different leaders had the same term. Raft would treat their entries as equal,
// so it cannot repair this even if the entries are uncommitted.
func haveDuplicateTerm(a, b History) bool {
	for x, y := a.Terms, b.Terms; len(x) > 0 && len(y) > 0; {
		switch {
		case x[0].Number < y[0].Number:
			x = x[1:]
		case x[0].Number > y[0].Number:
			y = y[1:]
		case x[0].ID != y[0].ID && x[0].ID != 0 && y[0].ID != 0:
			return true
		default:
			x, y = x[1:], y[1:]
		}
	}
	return false
}
