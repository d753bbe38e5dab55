package revocation

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	// MaxIDBytes limits the ID of a token or session.
	MaxIDBytes = 256
	// MaxSignOutBytes limits SignOuts.Bytes of one tenant. The caller of SignOuts.Merge enforces this limit and the next,
	// because no sign-out may be evicted. Both are low, because writing or reading the catalog takes several times as
	// much memory, which a broker with 512 MiB must have outside its memory budget.
	MaxSignOutBytes = 8 << 20
	// MaxSharedSignOutBytes limits the sum of all tenants, without the first ReservedSignOutBytes of each.
	MaxSharedSignOutBytes = 16 << 20
	// ReservedSignOutBytes is the capacity that other tenants cannot take from a tenant.
	ReservedSignOutBytes = 64 << 10
	// MaxSignOutsPerSubject keeps one user from filling the tenant's list by signing in and out. It does not apply to
	// copies, where one user who exceeds it in two clusters together would block the sign-outs of all others.
	MaxSignOutsPerSubject = 1000
	// SignOutGrace is how long a sign-out outlasts its tokens. Brokers accept a token for a minute after its expiry, and
	// their clocks can differ by another minute.
	SignOutGrace = 2 * time.Minute

	// signOutOverhead estimates the memory of a sign-out without its subject and ID.
	signOutOverhead = 128
	signOutBuckets  = 256
)

// SignOut revokes the tokens of a subject whose jti or sid claim is ID.
type SignOut struct {
	Subject string `json:"subject"`
	ID      string `json:"id"`
	// Expires is the latest expiry of the tokens.
	Expires   time.Time `json:"expires"`
	RevokedAt time.Time `json:"revoked_at"`
	// Sequence rises with each change of the list, so that a copy can request the entries that it lacks.
	Sequence uint64 `json:"sequence,omitempty"`
}

// Validate returns the first reason why the sign-out cannot be stored.
func (e *SignOut) Validate() error {
	switch {
	case !isText(e.Subject, MaxSubjectBytes):
		return fmt.Errorf("subject %.40q: must be 1 to %d bytes of UTF-8", e.Subject, MaxSubjectBytes)
	case !isText(e.ID, MaxIDBytes):
		return fmt.Errorf("id %.40q: must be 1 to %d bytes of UTF-8", e.ID, MaxIDBytes)
	case e.RevokedAt.Unix() < 0 || e.Expires.UTC().Year() > 9999:
		return errors.New("revoked_at and expires must be in the years 1970 to 9999")
	case e.Expires.Before(e.RevokedAt):
		return errors.New("expires must not precede revoked_at")
	}
	return nil
}

func isText(s string, maxBytes int) bool { return s != "" && len(s) <= maxBytes && utf8.ValidString(s) }

// Ended reports whether no broker accepts the sign-out's tokens any more.
func (e *SignOut) Ended(c Clock) bool {
	end := e.Expires.Add(SignOutGrace)
	return !end.After(c.Now()) && !e.RevokedAt.After(c.Cutoff(end.Sub(e.RevokedAt)))
}

func (e *SignOut) bytes() int { return signOutOverhead + storedBytes(e.Subject) + storedBytes(e.ID) }

// storedBytes returns the most bytes that a text takes in JSON. All brokers must agree on it, so it uses no encoder.
func storedBytes(text string) (n int) {
	for _, r := range text {
		if r < ' ' || strings.ContainsRune("\"\\<>&\u2028\u2029", r) {
			n += len(`\u0000`)
		} else {
			n += utf8.RuneLen(r)
		}
	}
	return n
}

// SignOuts is the immutable set of a tenant's sign-outs. A nil SignOuts is empty.
//
// Unlike the revoked subjects, it is large and changes all the time. It is therefore split into buckets by subject, so
// that a change copies only one bucket. A sign-out cannot be lifted, so it needs no marker: the entries and the time
// through which they have expired are the whole state, and both only grow.
type SignOuts struct {
	buckets        [signOutBuckets]*bucket
	count, bytes   int
	last           uint64    // the highest Sequence so far, even if its entry has expired
	expiredThrough time.Time // every entry expires after this time
}

type bucket struct {
	entries []*SignOut // ordered by subject and ID
	last    uint64     // no entry has a higher Sequence
	expiry  time.Time  // no entry expires earlier
}

var noSignOuts SignOuts

func (s *SignOuts) orEmpty() *SignOuts { return cmp.Or(s, &noSignOuts) }

// Len returns the number of entries.
func (s *SignOuts) Len() int { return s.orEmpty().count }

// Bytes estimates the memory of the entries.
func (s *SignOuts) Bytes() int { return s.orEmpty().bytes }

// Last returns the highest Sequence that the list has had.
func (s *SignOuts) Last() uint64 { return s.orEmpty().last }

// ExpiredThrough returns the highest argument of Expire.
func (s *SignOuts) ExpiredThrough() time.Time { return s.orEmpty().expiredThrough }

func bucketIndex(subject string) uint32 { return crc32.ChecksumIEEE([]byte(subject)) % signOutBuckets }

func (b *bucket) search(subject, id string) (index int, found bool) {
	if b == nil {
		return 0, false
	}
	return slices.BinarySearchFunc(b.entries, subject, func(e *SignOut, subject string) int {
		if order := strings.Compare(e.Subject, subject); order != 0 {
			return order
		}
		return strings.Compare(e.ID, id)
	})
}

// Get returns an entry, which must not be modified, or nil if there is none.
func (s *SignOuts) Get(subject, id string) *SignOut {
	b := s.orEmpty().buckets[bucketIndex(subject)]
	if i, found := b.search(subject, id); found {
		return b.entries[i]
	}
	return nil
}

// Of returns the entries of a subject, which must not be modified.
func (s *SignOuts) Of(subject string) []*SignOut {
	b := s.orEmpty().buckets[bucketIndex(subject)]
	if b == nil {
		return nil
	}
	first, _ := b.search(subject, "")
	end, _ := b.search(subject+"\x00", "")
	return b.entries[first:end]
}

// Merge returns the list with the given valid entries. It returns s itself if they add nothing. An entry keeps its
// Sequence only if that is above all earlier ones.
func (s *SignOuts) Merge(entries ...SignOut) *SignOuts {
	old := s.orEmpty()
	next := *old
	for _, e := range entries {
		// After a clock has jumped forwards and back, a new entry can seem expired. Copies of the list would then drop it.
		e.Expires = latest(e.Expires.UTC().Truncate(precision), next.expiredThrough.Add(precision))
		e.RevokedAt = e.RevokedAt.UTC().Truncate(precision)
		stored := next.Get(e.Subject, e.ID)
		if stored != nil && !e.Expires.After(stored.Expires) {
			continue
		}
		e.Sequence = max(e.Sequence, next.last+1)
		next.last = e.Sequence
		if stored == nil {
			next.count++
			next.bytes += e.bytes()
		}
		i := bucketIndex(e.Subject)
		if next.buckets[i] == old.buckets[i] {
			next.buckets[i] = old.buckets[i].clone()
		}
		next.buckets[i].put(&e)
	}
	if next.last == old.last {
		return s
	}
	return &next
}

func (b *bucket) clone() *bucket {
	if b == nil {
		return &bucket{}
	}
	return &bucket{entries: append(make([]*SignOut, 0, len(b.entries)+1), b.entries...), last: b.last, expiry: b.expiry}
}

// put stores an entry in a bucket that no other list shares.
func (b *bucket) put(e *SignOut) {
	if len(b.entries) == 0 || e.Expires.Before(b.expiry) {
		b.expiry = e.Expires
	}
	b.last = max(b.last, e.Sequence)
	if i, found := b.search(e.Subject, e.ID); found {
		b.entries[i] = e
	} else {
		b.entries = slices.Insert(b.entries, i, e)
	}
}

// Expire returns the list without the entries that expire at or before the given time.
func (s *SignOuts) Expire(through time.Time) *SignOuts {
	if !through.After(s.ExpiredThrough()) {
		return s
	}
	next := *s.orEmpty()
	next.expiredThrough = through.UTC()
	for i, b := range next.buckets {
		if b == nil || b.expiry.After(through) {
			continue
		}
		kept := &bucket{entries: make([]*SignOut, 0, len(b.entries)), last: b.last}
		for _, e := range b.entries {
			if !e.Expires.After(through) {
				next.count--
				next.bytes -= e.bytes()
				continue
			}
			if len(kept.entries) == 0 || e.Expires.Before(kept.expiry) {
				kept.expiry = e.Expires
			}
			kept.entries = append(kept.entries, e)
		}
		if len(kept.entries) == 0 {
			kept = nil
		}
		next.buckets[i] = kept
	}
	return &next
}

// Expirable returns the argument of Expire that removes the most entries, all of which have ended. It returns false if
// there are none.
func (s *SignOuts) Expirable(c Clock) (through time.Time, ok bool) {
	due := c.Now().Add(-SignOutGrace)
	var ended []time.Time
	for _, b := range &s.orEmpty().buckets {
		if b == nil || b.expiry.After(due) {
			continue
		}
		for _, e := range b.entries {
			switch {
			case e.Expires.After(due):
			case e.Ended(c):
				ended = append(ended, e.Expires)
			default: // the clock doubts that so much time has passed
				due = e.Expires.Add(-precision)
			}
		}
	}
	for _, expires := range ended {
		if !expires.After(due) {
			through = latest(through, expires)
		}
	}
	return through, !through.IsZero()
}

// After returns the first limit entries whose Sequence is above the given one, in that order. They must not be modified.
func (s *SignOuts) After(sequence uint64, limit int) []*SignOut {
	var page []*SignOut
	highest := s.Last()
	trim := func() {
		slices.SortFunc(page, func(a, b *SignOut) int { return cmp.Compare(a.Sequence, b.Sequence) })
		if len(page) > limit {
			highest = page[limit].Sequence
			page = page[:limit]
		}
	}
	for _, b := range &s.orEmpty().buckets {
		if b == nil || b.last <= sequence {
			continue
		}
		for _, e := range b.entries {
			if e.Sequence > sequence && e.Sequence <= highest {
				page = append(page, e)
			}
		}
		if len(page) > 2*limit {
			trim()
		}
	}
	trim()
	return page
}

// SignOutChanges is the difference between two versions of a tenant's sign-outs.
type SignOutChanges struct {
	Tenant         string    `json:"tenant"`
	ExpiredThrough time.Time `json:"expired_through,omitzero"`
	Last           uint64    `json:"last"`
	Entries        []SignOut `json:"entries,omitempty"` // ordered by Sequence
}

// Changes returns the argument of Apply that turns an earlier list into s.
func (s *SignOuts) Changes(tenant string, since *SignOuts) SignOutChanges {
	changes := SignOutChanges{Tenant: tenant, ExpiredThrough: s.ExpiredThrough(), Last: s.Last()}
	added := s.After(since.Last(), s.Len())
	changes.Entries = slices.Grow(changes.Entries, len(added))
	for _, e := range added {
		changes.Entries = append(changes.Entries, *e)
	}
	return changes
}

// Apply returns the list with the result of Changes.
func (s *SignOuts) Apply(changes SignOutChanges) *SignOuts {
	next := *s.Expire(changes.ExpiredThrough).Merge(changes.Entries...).orEmpty()
	next.last = max(next.last, changes.Last)
	return &next
}
