package revocation

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// MaxEntries limits a tenant's revocations. The caller of List.Merge enforces it, because none may be evicted.
	MaxEntries = 10_000
	// maxMarkers limits a tenant's markers. Without its marker, an old copy of an entry revokes the subject again.
	maxMarkers = 10_000
	// entryOverhead estimates the memory of an entry without its subject.
	entryOverhead = 200
)

// List is the immutable set of a tenant's entries. A nil List is empty.
type List struct {
	entries  []*Entry // ordered by subject
	revision uint64   // the sum of the entries' hashes
	active   int
	bytes    int
	expiry   time.Time // the earliest Expires; zero if there is none

	signOuts *SignOuts
}

func (l *List) orEmpty() *List {
	if l == nil {
		return &List{}
	}
	return l
}

// Revision identifies the entries, so it is the same wherever the same ones are stored. It is 0 if there are none.
func (l *List) Revision() uint64 { return l.orEmpty().revision }

// Version is like Revision, but also changes with each new sign-out.
func (l *List) Version() uint64 { return l.Revision() + l.SignOuts().Last() }

// SignOuts returns the tenant's sign-outs, which have their own limits. The list's other methods concern its subjects.
func (l *List) SignOuts() *SignOuts { return l.orEmpty().signOuts }

// WithSignOuts returns the list with other sign-outs.
func (l *List) WithSignOuts(signOuts *SignOuts) *List {
	if signOuts == l.SignOuts() {
		return l
	}
	next := *l.orEmpty()
	next.signOuts = signOuts
	return &next
}

// Active returns the number of entries that are not markers.
func (l *List) Active() int { return l.orEmpty().active }

// Bytes estimates the list's memory.
func (l *List) Bytes() int { return l.orEmpty().bytes }

func (l *List) search(subject string) (index int, found bool) {
	return slices.BinarySearchFunc(l.orEmpty().entries, subject, func(e *Entry, s string) int { return strings.Compare(e.Subject, s) })
}

// Get returns a subject's entry, which must not be modified, or nil if there is none.
func (l *List) Get(subject string) *Entry {
	if i, found := l.search(subject); found {
		return l.entries[i]
	}
	return nil
}

// After yields the entries whose subjects follow the given one, in order. The empty subject selects all entries.
func (l *List) After(subject string) iter.Seq[*Entry] {
	i, found := l.search(subject)
	if found {
		i++
	}
	return slices.Values(l.orEmpty().entries[i:])
}

// Rejects reports whether a subject's credential with the given issue time is revoked. A zero time precedes every cutoff.
func (l *List) Rejects(subject string, issued time.Time) bool {
	e := l.Get(subject)
	return e.Active() && issued.Before(e.Cutoff)
}

// Revoke returns the entry that revokes a subject when it is merged. No lift or expiry in the list ends that entry, even
// if the clock has moved backwards. If keep is 0, the entry never expires.
func (l *List) Revoke(tenant, subject string, cutoff, now time.Time, keep time.Duration) Entry {
	e := Entry{Tenant: tenant, Subject: subject, Cutoff: cutoff, RevokedAt: now}
	if old := l.Get(subject); old != nil {
		e.RevokedAt = latest(now, latest(old.RevokedAt, old.ExpiredThrough).Add(precision))
	}
	if keep > 0 {
		e.Expires = e.RevokedAt.Add(keep)
	}
	return e
}

// Expired returns the markers of the entries whose time has passed.
func (l *List) Expired(c Clock) (markers []Entry) {
	if first := l.orEmpty().expiry; first.IsZero() || first.After(c.Now()) {
		return nil
	}
	for _, e := range l.entries {
		if marker, ok := e.Expired(c); ok {
			markers = append(markers, marker)
		}
	}
	return markers
}

// Merge returns the list with the given valid entries of its tenant. It returns l itself if they add nothing.
func (l *List) Merge(entries ...Entry) *List {
	next := *l.orEmpty()
	next.entries = append(make([]*Entry, 0, len(next.entries)+len(entries)), next.entries...)
	for i := range entries {
		e := entries[i].normalized()
		at, found := next.search(e.Subject)
		if !found {
			next.entries = slices.Insert(next.entries, at, &e)
		} else if e = merge(next.entries[at], &e); e != *next.entries[at] {
			next.account(next.entries[at], -1)
			next.entries[at] = &e
		} else {
			continue
		}
		next.account(&e, 1)
	}
	next.forgetOldMarkers()
	if next.revision == l.Revision() {
		return l
	}
	next.expiry = time.Time{}
	for _, e := range next.entries {
		if !e.Expires.IsZero() && (next.expiry.IsZero() || e.Expires.Before(next.expiry)) {
			next.expiry = e.Expires
		}
	}
	return &next
}

// account adds an entry to the totals if sign is 1, and removes it if sign is -1.
func (l *List) account(e *Entry, sign int) {
	text := []byte(e.Tenant + "/" + e.Subject)
	for _, t := range e.times() {
		text = binary.BigEndian.AppendUint64(text, uint64(t.UnixMilli()))
	}
	hash := sha256.Sum256(text)
	l.revision += uint64(sign) * binary.BigEndian.Uint64(hash[:])
	l.bytes += sign * (entryOverhead + len(e.Subject))
	if e.Active() {
		l.active += sign
	}
}

func (l *List) forgetOldMarkers() {
	excess := len(l.entries) - l.active - maxMarkers
	if excess <= 0 {
		return
	}
	markers := slices.DeleteFunc(slices.Clone(l.entries), (*Entry).Active)
	slices.SortStableFunc(markers, func(a, b *Entry) int { return a.EndedAt.Compare(b.EndedAt) })
	forgotten := make(map[*Entry]bool, excess)
	for _, e := range markers[:excess] {
		forgotten[e] = true
		l.account(e, -1)
	}
	l.entries = slices.DeleteFunc(l.entries, func(e *Entry) bool { return forgotten[e] })
}

// Changes returns the entries that differ from those of an earlier list. Merging them into that list returns l.
func (l *List) Changes(since *List) (entries []Entry) {
	old := since.orEmpty().entries
	for e := range l.After("") {
		for len(old) > 0 && old[0] != e && old[0].Subject < e.Subject {
			old = old[1:]
		}
		if len(old) == 0 || old[0] != e {
			entries = append(entries, *e)
		}
	}
	return entries
}

// Lists provides the current list of each tenant.
type Lists interface {
	// RevocationList must be cheap.
	RevocationList(tenant string) *List
}

// Token has the claims by which a token can be revoked. Only Tenant and Subject are required.
type Token struct {
	Tenant, Subject string
	Issued          time.Time
	ID, Session     string
}

// Watch returns a function that reports whether the tenant's current list rejects a token. The function searches the
// list only after a change, because brokers call it every second for each subscription.
func Watch(current Lists, t Token) func() bool {
	var passed atomic.Uint64 // the last Version that did not reject the token
	return func() bool {
		l := current.RevocationList(t.Tenant)
		if l.Version() == passed.Load() {
			return false
		}
		signedOut := l.SignOuts().Get(t.Subject, t.ID) != nil || l.SignOuts().Get(t.Subject, t.Session) != nil
		if signedOut || l.Rejects(t.Subject, t.Issued) {
			return true
		}
		passed.Store(l.Version())
		return false
	}
}
