package downstream

import (
	"errors"
	"fmt"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/rules/revocation"
)

// maxSignOutsPerPage is the most sign-outs that pageBytes can hold.
const maxSignOutsPerPage = pageBytes / entryBytes

// signOutPosition returns the Sequence in s through which a relay has all sign-outs. Each copy of the list has its own
// sequences, so a relay that comes from another one starts over.
func signOutPosition(s *Snapshot, m *wire.RevocationFetch) uint64 {
	if m.SignOuts.Instance != s.Instance {
		return 0
	}
	return m.SignOuts.After
}

// lacksSignOuts reports whether s has sign-outs to send to a relay.
func lacksSignOuts(s *Snapshot, m *wire.RevocationFetch) bool {
	return m.SignOuts != nil && signOutPosition(s, m) < s.List.SignOuts().Last()
}

// signOutPageOf returns the next sign-outs for a relay, or nil if its release does not request them.
func signOutPageOf(s *Snapshot, m *wire.RevocationFetch) *revocation.SignOutPage {
	if m.SignOuts == nil {
		return nil
	}
	all := s.List.SignOuts()
	page := &revocation.SignOutPage{Position: all.Last(), ExpiredThrough: millisOf(all.ExpiredThrough())}
	entries, size := all.After(signOutPosition(s, m), maxSignOutsPerPage+1), 0
	for i, e := range entries {
		size += entryBytes + len(e.Subject) + len(e.ID)
		if size > pageBytes {
			page.More, page.Position = true, entries[i-1].Sequence
			break
		}
		page.Entries = append(page.Entries, revocation.WireSignOut{
			Subject: e.Subject, ID: e.ID, Expires: e.Expires.UnixMilli(), RevokedAt: e.RevokedAt.UnixMilli(),
		})
	}
	return page
}

// MergeSignOuts returns a relay's list with the sign-outs of a page. It fails unless they are valid.
func MergeSignOuts(list *revocation.List, page *revocation.SignOutPage) (*revocation.List, error) {
	if page.More && len(page.Entries) == 0 {
		return nil, errors.New("a page that is not the last has no sign-outs")
	}
	entries := make([]revocation.SignOut, len(page.Entries))
	for i, e := range page.Entries {
		entries[i] = revocation.SignOut{Subject: e.Subject, ID: e.ID, Expires: timeOf(&e.Expires), RevokedAt: timeOf(&e.RevokedAt)}
		if err := entries[i].Validate(); err != nil {
			return nil, fmt.Errorf("invalid sign-out: %w", err)
		}
	}
	return list.WithSignOuts(list.SignOuts().Expire(timeOf(page.ExpiredThrough)).Merge(entries...)), nil
}
