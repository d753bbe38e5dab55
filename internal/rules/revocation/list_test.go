package revocation_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/internal/rules/revocation"
	"felix.dev/felix/internal/testkit"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// clock has jumped forward by doubt.
type clock struct {
	now   time.Time
	doubt time.Duration
}

func (c clock) Now() time.Time                     { return c.now }
func (c clock) Cutoff(age time.Duration) time.Time { return c.now.Add(-c.doubt - age) }

// site is a cluster or a backup. Beside its list it has every revocation and lift that has reached it.
type site struct {
	list    *revocation.List
	history map[revocation.Entry]bool
}

func (s *site) merge(t *testing.T, entries []revocation.Entry, history ...revocation.Entry) {
	t.Helper()
	for i := range entries {
		if err := entries[i].Validate(); err != nil {
			t.Fatalf("Validate(%+v): %v", entries[i], err)
		}
	}
	next := s.list.Merge(entries...)
	if again := next.Merge(entries...); again != next {
		t.Fatalf("repeating a merge changed the list: got %+v, want %+v", again.Changes(nil), next.Changes(nil))
	}
	if got := s.list.Merge(next.Changes(s.list)...); got.Revision() != next.Revision() {
		t.Fatalf("merging the changes: got %+v, want %+v", got.Changes(nil), next.Changes(nil))
	}
	if s.list = next; s.history == nil {
		s.history = map[revocation.Entry]bool{}
	}
	for i := range history {
		s.history[history[i]] = true
	}
}

func (s *site) copyFrom(t *testing.T, from *site) {
	t.Helper()
	var history []revocation.Entry
	for e := range from.history {
		history = append(history, e)
	}
	s.merge(t, from.list.Changes(nil), history...)
}

// check verifies the package's rule, and that a subject whose revocations were all lifted is admitted.
func (s *site) check(t *testing.T, subject string, now time.Time) {
	t.Helper()
	var liftedThrough time.Time
	for e := range s.history {
		if e.Subject == subject && !e.Active() {
			liftedThrough = revocation.Latest(liftedThrough, e.LiftedThrough)
		}
	}
	allLifted := true
	for e := range s.history {
		if e.Subject != subject || !e.Active() || !e.RevokedAt.After(liftedThrough) {
			continue
		}
		allLifted = false
		if (e.Expires.IsZero() || e.Expires.After(now)) && !s.list.Rejects(subject, e.Cutoff.Add(-revocation.Precision)) {
			t.Fatalf("at %v the entry is %+v, want it to include %+v", now, s.list.Get(subject), e)
		}
	}
	if allLifted && s.list.Get(subject).Active() {
		t.Fatalf("every revocation was lifted, but the entry is %+v", s.list.Get(subject))
	}
}

// Clusters with wrong clocks revoke, lift and expire entries, and copy each other and old backups in any order.
func TestNoCopyReadmitsASubject(t *testing.T) {
	r := testkit.Rand(t)
	for range 200 {
		runModel(t, r)
	}
}

func runModel(t *testing.T, r *rand.Rand) {
	t.Helper()
	sites, now := []*site{{}, {}, {}}, epoch
	sources := slices.Clone(sites)
	seconds := func(n int) time.Duration { return time.Duration(r.IntN(n)) * time.Second }
	for range 60 {
		now = now.Add(seconds(5))
		s, subject, skewed := sites[r.IntN(len(sites))], []string{"ann", "bo"}[r.IntN(2)], now.Add(seconds(40)-20*time.Second)
		switch r.IntN(6) {
		case 0:
			e := s.list.Revoke("t", subject, now.Add(seconds(100)), skewed, seconds(2)*time.Duration(r.IntN(30)))
			if s.merge(t, []revocation.Entry{e}, e); !s.list.Rejects(subject, e.Cutoff.Add(-revocation.Precision)) {
				t.Fatalf("after merging %+v, the entry is %+v", e, s.list.Get(subject))
			}
		case 1:
			if e := s.list.Get(subject); e.Active() {
				if s.merge(t, []revocation.Entry{e.Lifted(skewed)}, e.Lifted(skewed)); s.list.Get(subject).Active() {
					t.Fatalf("after lifting %+v, the entry is %+v", e, s.list.Get(subject))
				}
			}
		case 2:
			if s.merge(t, s.list.Expired(clock{now: now})); s.list.Expired(clock{now: now}) != nil {
				t.Fatalf("entries remain after their expiry: %+v", s.list.Changes(nil))
			}
		case 3:
			backup := &site{}
			backup.copyFrom(t, s)
			sources = append(sources, backup)
		default:
			s.copyFrom(t, sources[r.IntN(len(sources))])
		}
		s.check(t, subject, now)
	}
	for i := range 3 * len(sites) {
		sites[(i+1)%len(sites)].copyFrom(t, sites[i%len(sites)])
	}
	for _, s := range sites {
		if got, want := s.list.Changes(nil), sites[0].list.Changes(nil); !slices.Equal(got, want) || s.list.Revision() != sites[0].list.Revision() {
			t.Fatalf("after copying in a ring: got %+v, want %+v", got, want)
		}
	}
}

func TestOldBanDoesNotReturnAfterALift(t *testing.T) {
	var l *revocation.List
	ban := l.Revoke("t", "ann", epoch.AddDate(100, 0, 0), epoch, 0)
	l = l.Merge(ban, ban.Lifted(epoch))
	l = l.Merge(l.Revoke("t", "ann", epoch.Add(time.Hour), epoch.Add(-time.Hour), 0), ban)
	for issued, want := range map[time.Time]bool{{}: true, epoch: true, epoch.Add(time.Hour): false} {
		if got := l.Rejects("ann", issued); got != want {
			t.Errorf("Rejects(ann, %v): got %t, want %t", issued, got, want)
		}
	}
}

func TestClockJumpExpiresNothing(t *testing.T) {
	var l *revocation.List
	l = l.Merge(l.Revoke("t", "ann", epoch, epoch, time.Hour))
	for c, want := range map[clock]int{{epoch.Add(time.Hour - revocation.Precision), 0}: 0, {epoch.Add(time.Hour), 0}: 1, {epoch.Add(2 * time.Hour), 90 * time.Minute}: 0} {
		if got := l.Expired(c); len(got) != want {
			t.Errorf("Expired(%v): got %+v, want %d markers", c, got, want)
		}
	}
}

func TestOnlyTheOldestMarkersAreForgotten(t *testing.T) {
	var l *revocation.List
	entries := []revocation.Entry{l.Revoke("t", "ann", epoch, epoch, 0)}
	for i := range revocation.MaxMarkers {
		e := l.Revoke("t", fmt.Sprintf("user-%05d", i), epoch, epoch.Add(time.Minute), 0)
		entries = append(entries, e.Lifted(epoch.Add(time.Duration(i+60)*time.Second)))
	}
	old := l.Revoke("t", "bo", epoch, epoch, 0)
	full := l.Merge(append(entries, old)...)
	l = full.Merge(old.Lifted(epoch.AddDate(0, 0, 1)))
	if l.Get("user-00000") != nil || l.Get("user-00001") == nil || l.Get("bo") == nil || l.Active() != 1 {
		t.Errorf("got %d revocations and the markers %v, %v and %v, want one revocation and the last two markers",
			l.Active(), l.Get("user-00000"), l.Get("user-00001"), l.Get("bo"))
	}
	if replayed := full.Merge(l.Changes(full)...); replayed.Revision() != l.Revision() || replayed.Bytes() != l.Bytes() {
		t.Errorf("merging the changes: got revision %x, want %x", replayed.Revision(), l.Revision())
	}
	if l.Merge(entries...) != l {
		t.Error("a forgotten marker changed the list again")
	}
}

type oneList struct{ *revocation.List }

func (o *oneList) RevocationList(string) *revocation.List { return o.List }

func TestWatchFollowsTheList(t *testing.T) {
	lists := &oneList{}
	revoked := revocation.Watch(lists, revocation.Token{Tenant: "t", Subject: "ann", Issued: epoch})
	ann := lists.Revoke("t", "ann", epoch.Add(revocation.Precision), epoch.Add(time.Second), 0)
	for _, step := range []struct {
		entry revocation.Entry
		want  bool
	}{{lists.Revoke("t", "bo", ann.Cutoff, epoch, 0), false}, {lists.Revoke("t", "ann", epoch, epoch, 0), false}, {ann, true}, {ann.Lifted(epoch), false}} {
		lists.List = lists.Merge(step.entry)
		if first, second := revoked(), revoked(); first != step.want || second != step.want {
			t.Errorf("after merging %+v: got %t and %t, want %t", step.entry, first, second, step.want)
		}
	}
}

func TestInvalidEntries(t *testing.T) {
	for name, e := range map[string]revocation.Entry{
		"no subject":       {Cutoff: epoch, RevokedAt: epoch},
		"long subject":     {Subject: strings.Repeat("a", revocation.MaxSubjectBytes+1), Cutoff: epoch, RevokedAt: epoch},
		"invalid UTF-8":    {Subject: "\xff", Cutoff: epoch, RevokedAt: epoch},
		"no date":          {Subject: "ann", Cutoff: epoch},
		"no cutoff":        {Subject: "ann", RevokedAt: epoch},
		"year 10000":       {Subject: "ann", Cutoff: epoch.AddDate(7973, 0, 0), RevokedAt: epoch},
		"lift of a future": {Subject: "ann", RevokedAt: epoch, LiftedThrough: epoch.Add(time.Hour)},
		"lifted cutoff":    {Subject: "ann", Cutoff: epoch, RevokedAt: epoch, LiftedThrough: epoch},
	} {
		if e.Validate() == nil {
			t.Errorf("Validate of an entry with %s succeeded, want an error", name)
		}
	}
}
