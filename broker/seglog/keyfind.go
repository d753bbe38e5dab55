package seglog

import (
	"os"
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
	runs, at := l.keys.list(), from
	if backward {
		at = to - 1
	}
	i := sort.Search(len(runs), func(i int) bool { return runs[i].to > at })
	if i == len(runs) {
		if l.keyIndexIsBehind() {
			l.wakeKeyIndexer()
		}
		if i > 0 {
			out.From = max(from, runs[i-1].to)
		}
		return out
	}
	run := runs[i]
	if at < run.from {
		out.To = min(to, run.from)
		return out
	}
	out.From, out.To = max(from, run.from), min(to, run.to)
	found, err := l.searchKeyRun(run, hashes, out, backward)
	if err != nil {
		l.keys.suspect.Store(run)
		l.wakeKeyIndexer()
		return out
	}
	return found
}

// searchKeyRun fills in the candidates of out, and narrows its range if there are too many.
func (l *Log) searchKeyRun(run *keyRun, hashes []uint64, out KeyRange, backward bool) (KeyRange, error) {
	f, err := l.fs.OpenFile(l.keyRunPath(run), os.O_RDONLY, 0)
	if err != nil {
		return out, err
	}
	defer func() { _ = f.Close() }() // a close error on a read-only file loses nothing
	r := keyRunReader{run: run, f: f}
	var c []uint64
	for _, hash := range hashes {
		c = r.find(c, hash, out.From, out.To, backward, maxKeyCandidates)
		slices.Sort(c)
		switch c = slices.Compact(c); {
		case len(c) < maxKeyCandidates:
		case backward:
			c = c[len(c)-maxKeyCandidates:]
			out.From = c[0]
		default:
			c = c[:maxKeyCandidates]
			out.To = c[len(c)-1] + 1
		}
	}
	out.Indexed, out.Candidates = true, c
	return out, r.err
}
