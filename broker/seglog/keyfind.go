package seglog

import (
	"cmp"
	"slices"
	"sort"
)

// maxKeyCandidates limits the offsets that one call of FindKeys returns.
const maxKeyCandidates = 512

// KeyQuery selects records by key. A record without a key never matches.
type KeyQuery struct {
	// Keys lists the exact keys. Unless HasPrefixes is set, Match must accept no other key.
	Keys [][]byte
	// HasPrefixes means that Match accepts more than Keys. The index serves such a query only if Prefixes lists the
	// prefixes that Match accepts, and each contains a separator.
	HasPrefixes bool
	Prefixes    [][]byte
	Match       func(key []byte) bool
	// Limit, if not 0, lowers the number of candidates that one lookup returns.
	Limit int
}

// hashes returns the hashes to look up. ok is false if the index cannot serve q.
func (q *KeyQuery) hashes() (hashes []uint64, ok bool) {
	if q.HasPrefixes && len(q.Prefixes) == 0 {
		return nil, false
	}
	for _, prefix := range q.Prefixes {
		var longest []byte
		for p := range indexedPrefixes(prefix) {
			longest = p
		}
		if longest == nil {
			return nil, false
		}
		hashes = append(hashes, prefixHash(longest))
	}
	for _, key := range q.Keys {
		hashes = append(hashes, keyHash(key))
	}
	return hashes, true
}

// IsIndexable reports whether the key index can serve q.
func (q *KeyQuery) IsIndexable() bool {
	_, ok := q.hashes()
	return ok
}

func (q *KeyQuery) limit() int { return min(cmp.Or(q.Limit, maxKeyCandidates), maxKeyCandidates) }

// KeyRange is the result of FindKeys for the offsets [From, To).
type KeyRange struct {
	From, To uint64
	// Indexed means that only the records at Candidates can match. Otherwise the caller must scan the range.
	Indexed bool
	// Candidates is in ascending order. The caller must check each record's key, because hashes can collide.
	Candidates []uint64
}

// FindKeys calls Log.FindKeys on the cursor's log. It does not move the cursor.
func (c *Cursor) FindKeys(q *KeyQuery, from, to uint64, backward bool) KeyRange {
	return c.l.FindKeys(q, from, to, backward)
}

// FindKeys looks up the records that can match q in a non-empty range at the start of [from, to), or at its end if
// backward is set. If the key index is missing, behind or corrupt, FindKeys returns a range to scan and starts to
// build the index in the background.
func (l *Log) FindKeys(q *KeyQuery, from, to uint64, backward bool) KeyRange {
	out := KeyRange{From: from, To: to}
	hashes, indexable := q.hashes()
	if !indexable || from >= to || from < l.Oldest() { // a scan below Oldest reports the *TooOldError
		return out
	}
	l.keys.used.Store(true)
	at := from
	if backward {
		at = to - 1
	}
	runs := l.keys.runsToSearch(at)
	i := sort.Search(len(runs), func(i int) bool { return runs[i].to > at })
	if i == len(runs) {
		return l.findRecentKeys(q, hashes, out, max(endOfRuns(runs), l.firstStored()), backward)
	}
	run := runs[i]
	if at < run.from {
		out.To = min(to, run.from)
		return out
	}
	out.From, out.To = max(from, run.from), min(to, run.to)
	r := keyRunSearch{log: l, run: run}
	defer r.close()
	found := out
	for _, hash := range hashes {
		found.Candidates = r.find(found.Candidates, hash, found.From, found.To, backward, q.limit())
		found.narrow(q.limit(), backward)
	}
	if r.err != nil {
		l.keys.suspect.Store(run)
		l.wakeKeyIndexer()
		return out
	}
	found.Indexed = true
	return found
}

// findRecentKeys implements FindKeys for the offsets from indexEnd on, which no run covers.
func (l *Log) findRecentKeys(q *KeyQuery, hashes []uint64, out KeyRange, indexEnd uint64, backward bool) KeyRange {
	if l.keyIndexIsBehind() {
		l.wakeKeyIndexer()
	}
	if indexEnd >= out.To || !backward && indexEnd > out.From { // retention has overtaken the query
		return out
	}
	out.From = max(out.From, indexEnd)
	entries, ok := l.recentEntries(indexEnd, out.To)
	if !ok {
		return out
	}
	slices.Sort(hashes)
	var wanted [4]uint64 // a filter of the hashes by their highest byte, which rejects most entries quickly
	for _, hash := range hashes {
		wanted[hash>>62] |= 1 << (hash >> 56 & 63)
	}
	i, step := 0, 1
	if backward {
		i, step = len(entries)-1, -1
	}
	for ; i >= 0 && i < len(entries) && len(out.Candidates) < q.limit(); i += step {
		e := entries[i]
		if wanted[e>>62]&(1<<(e>>56&63)) == 0 {
			continue
		}
		offset := indexEnd + e%maxKeyRunSpan
		_, matches := slices.BinarySearch(hashes, e-e%maxKeyRunSpan)
		repeats := len(out.Candidates) > 0 && out.Candidates[len(out.Candidates)-1] == offset
		inRange := offset >= out.From && offset < out.To
		if matches && inRange && !repeats {
			out.Candidates = append(out.Candidates, offset)
		}
	}
	out.narrow(q.limit(), backward)
	out.Indexed = true
	return out
}

// narrow sorts the candidates. If they reach the limit, it keeps that many and ends the range with the last one found.
func (r *KeyRange) narrow(limit int, backward bool) {
	slices.Sort(r.Candidates)
	switch r.Candidates = slices.Compact(r.Candidates); {
	case len(r.Candidates) < limit:
	case backward:
		r.Candidates = r.Candidates[len(r.Candidates)-limit:]
		r.From = r.Candidates[0]
	default:
		r.Candidates = r.Candidates[:limit]
		r.To = r.Candidates[limit-1] + 1
	}
}
