package revocation

import (
	"errors"
	"fmt"
	"time"
)

const (
	// MaxSubjectBytes limits the length of a subject. OpenID Connect allows 255 bytes.
	MaxSubjectBytes = 512
	// Certificates is the tenant of entries that revoke client certificates of the admin API, which have no tenant.
	Certificates = ""

	precision = time.Millisecond
)

// Entry is the state of one subject. An entry without a Cutoff is a marker, which records a lift or an expiry.
type Entry struct {
	Tenant  string `json:"tenant"`
	Subject string `json:"subject"`
	// Cutoff is the issue time below which the subject's tokens are rejected.
	Cutoff time.Time `json:"cutoff,omitzero"`
	// Expires is when the revocation ends. Zero means never.
	Expires time.Time `json:"expires,omitzero"`
	// RevokedAt is the date of the latest revocation.
	RevokedAt time.Time `json:"revoked_at"`
	// LiftedThrough is the RevokedAt of the latest revocation that was lifted. A lift names that date instead of its own,
	// so that a fast clock cannot lift revocations that follow it.
	LiftedThrough time.Time `json:"lifted_through,omitzero"`
	// ExpiredThrough is the Expires of the latest revocation that has expired. It ends none that is kept for longer.
	ExpiredThrough time.Time `json:"expired_through,omitzero"`
	// EndedAt is the date of the latest lift or expiry. It only decides which marker is forgotten first.
	EndedAt time.Time `json:"ended_at,omitzero"`
}

// Active reports whether the entry is a revocation and not a marker.
func (e *Entry) Active() bool { return e != nil && !e.Cutoff.IsZero() }

// Validate returns the first reason why the entry cannot be stored.
func (e *Entry) Validate() error {
	for _, t := range e.times() {
		if !t.IsZero() && (t.Unix() < 0 || t.UTC().Year() > 9999) {
			return fmt.Errorf("time %s: must be in the years 1970 to 9999", t.UTC().Format(time.RFC3339))
		}
	}
	switch n := e.normalized(); {
	case !isText(e.Subject, MaxSubjectBytes):
		return fmt.Errorf("subject %.40q: must be 1 to %d bytes of UTF-8", e.Subject, MaxSubjectBytes)
	case e.RevokedAt.IsZero() || n.LiftedThrough.After(n.RevokedAt):
		return errors.New("revoked_at is required, and must not precede lifted_through")
	case e.Active() && !n.survives(&n):
		return errors.New("an entry that is lifted or expired must have no cutoff")
	case !e.Active() && (!e.Expires.IsZero() || e.LiftedThrough.IsZero() && e.ExpiredThrough.IsZero()):
		return errors.New("an entry without a cutoff must have lifted_through or expired_through, and no expires")
	}
	return nil
}

func (e *Entry) times() []*time.Time {
	return []*time.Time{&e.Cutoff, &e.Expires, &e.RevokedAt, &e.LiftedThrough, &e.ExpiredThrough, &e.EndedAt}
}

// normalized returns the entry in a form that == can compare.
func (e *Entry) normalized() Entry {
	n := *e
	for _, t := range n.times() {
		*t = t.UTC().Truncate(precision)
	}
	return n
}

// Lifted returns the marker that lifts the entry.
func (e *Entry) Lifted(now time.Time) Entry {
	return Entry{Tenant: e.Tenant, Subject: e.Subject, RevokedAt: e.RevokedAt, LiftedThrough: e.RevokedAt, EndedAt: now}
}

// Clock is a clock that a forward jump cannot make expire an entry early.
type Clock interface {
	Now() time.Time
	// Cutoff returns the time before which an event is known to be older than age.
	Cutoff(age time.Duration) time.Time
}

// Expired returns the marker that ends the entry, or false if the entry's time has not passed.
func (e *Entry) Expired(c Clock) (marker Entry, ok bool) {
	if e.Expires.IsZero() || e.Expires.After(c.Now()) || e.RevokedAt.After(c.Cutoff(max(e.Expires.Sub(e.RevokedAt), 0))) {
		return Entry{}, false
	}
	marker = *e
	marker.Cutoff, marker.Expires, marker.ExpiredThrough, marker.EndedAt = time.Time{}, time.Time{}, e.Expires, e.Expires
	return marker, true
}

// survives reports whether e is a revocation that neither the lifts nor the expiries in marks end.
func (e *Entry) survives(marks *Entry) bool {
	return e.Active() && e.RevokedAt.After(marks.LiftedThrough) && (e.Expires.IsZero() || e.Expires.After(marks.ExpiredThrough))
}

// merge combines two entries of one subject. It keeps the highest cutoff and expiry of those that neither side ends.
func merge(a, b *Entry) Entry {
	out := Entry{
		Tenant: a.Tenant, Subject: a.Subject, RevokedAt: latest(a.RevokedAt, b.RevokedAt),
		LiftedThrough: latest(a.LiftedThrough, b.LiftedThrough), ExpiredThrough: latest(a.ExpiredThrough, b.ExpiredThrough),
		EndedAt: latest(a.EndedAt, b.EndedAt),
	}
	permanent := false
	for _, e := range []*Entry{a, b} {
		if e.survives(&out) {
			out.Cutoff, out.Expires = latest(out.Cutoff, e.Cutoff), latest(out.Expires, e.Expires)
			permanent = permanent || e.Expires.IsZero()
		}
	}
	if permanent {
		out.Expires = time.Time{}
	}
	return out
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
