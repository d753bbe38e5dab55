package downstream

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/revocation"
)

const (
	// pageBytes limits a page, for which each entry counts as its subject and entryBytes.
	pageBytes, entryBytes = 128 << 10, 128
	// maxServedLists limits the earlier lists of a tenant. A relay with an older one fetches the whole list.
	maxServedLists = 8
	// isolatedWait limits a poll at an isolated broker or relay. It paces the poller if all of its upstreams are isolated.
	isolatedWait = 250 * time.Millisecond
)

// Errors of Serve.
var (
	ErrLoop     = errors.New("the relays form a loop")
	ErrIsolated = errors.New("the upstream broker or relay cannot refresh its own revocation list")
)

// Serve responds to a relay's request, which the caller has authorized.
func (t *Tracker) Serve(ctx context.Context, l Link, m *wire.RevocationFetch) (*wire.RevocationPage, error) {
	if t.Self != "" && (m.Relay == t.Self || slices.ContainsFunc(m.Downstream, func(r revocation.RelayReport) bool { return r.ID == t.Self })) {
		t.Forget(l.Conn)
		return nil, ErrLoop
	}
	if t.Retain != nil {
		defer t.Retain(m.TenantID)()
	}
	tn := t.update(l, revocation.RelayReport{ID: m.Relay, State: Polling, Source: m.Source, SignOuts: m.SignOuts != nil}, m.Downstream)
	wait := min(m.Target().Wait, MaxWait)
	if t.Current(m.TenantID).Isolated {
		wait = min(wait, isolatedWait)
	}
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	for expired := false; ; {
		changed := tn.listChanged.Next()
		t.mu.Lock()
		s := t.Current(m.TenantID) // read under mu, so that a confirmation learns of no list older than itself
		tn.noteServed(&s)
		base := tn.servedList(m.Revision)
		t.mu.Unlock()
		isBehind := s.List.Revision() != m.Revision || s.Source != m.Source || lacksSignOuts(&s, m)
		switch isNew := m.Initial || m.After != "" || isBehind; {
		case s.Isolated && expired && (s.Pending || !isNew): // the relay tries another upstream
			return nil, ErrIsolated
		case s.Pending && expired:
			return &wire.RevocationPage{Pending: true}, nil
		case !s.Pending && (isNew || expired):
			page := pageOf(&s, base, m.After)
			page.SignOuts = signOutPageOf(&s, m)
			return page, nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			expired = true
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// pageOf returns the changes since base if they fit one page, and otherwise the page of the list that follows a subject.
func pageOf(s *Snapshot, base *revocation.List, after string) *wire.RevocationPage {
	p := &wire.RevocationPage{
		Revision: s.List.Revision(), Source: s.Source, Instance: s.Instance, AgeMS: uint64(max(s.Age.Milliseconds(), 0)), Declined: s.Declined,
	}
	if base != nil && after == "" {
		if base.Revision() == p.Revision {
			return p
		}
		changes := s.List.Changes(base)
		p.Entries, p.More = fill(func(yield func(*revocation.Entry) bool) {
			for i := 0; i < len(changes) && yield(&changes[i]); {
				i++
			}
		})
		if !p.More {
			return p
		}
	}
	p.Entries, p.More = fill(s.List.After(after))
	return p
}

func fill(entries iter.Seq[*revocation.Entry]) (page []revocation.WireEntry, more bool) {
	size := 0
	for e := range entries {
		if size += entryBytes + len(e.Subject); size > pageBytes {
			return page, true
		}
		page = append(page, revocation.WireEntry{
			Subject: e.Subject, Cutoff: millisOf(e.Cutoff), Expires: millisOf(e.Expires), RevokedAt: millisOf(e.RevokedAt),
			LiftedThrough: millisOf(e.LiftedThrough), ExpiredThrough: millisOf(e.ExpiredThrough), EndedAt: millisOf(e.EndedAt),
		})
	}
	return page, false
}

// Entries returns the entries of a page. It fails unless they are valid and follow the given subject in order.
func Entries(p *wire.RevocationPage, tenant, after string) ([]revocation.Entry, error) {
	if p.More && len(p.Entries) == 0 {
		return nil, errors.New("a page that is not the last has no entries")
	}
	entries := make([]revocation.Entry, len(p.Entries))
	for i, e := range p.Entries {
		entries[i] = revocation.Entry{
			Tenant: tenant, Subject: e.Subject, Cutoff: timeOf(e.Cutoff), Expires: timeOf(e.Expires), RevokedAt: timeOf(e.RevokedAt),
			LiftedThrough: timeOf(e.LiftedThrough), ExpiredThrough: timeOf(e.ExpiredThrough), EndedAt: timeOf(e.EndedAt),
		}
		if err := entries[i].Validate(); err != nil {
			return nil, fmt.Errorf("invalid entry: %w", err)
		}
		if e.Subject <= after {
			return nil, fmt.Errorf("subject %.40q is out of order", e.Subject)
		}
		after = e.Subject
	}
	return entries, nil
}

func millisOf(t time.Time) *int64 {
	if t.IsZero() {
		return nil
	}
	return new(t.UnixMilli())
}

func timeOf(millis *int64) time.Time {
	if millis == nil {
		return time.Time{}
	}
	return time.UnixMilli(*millis).UTC()
}
