package revocation_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"felix.dev/felix/internal/rules/revocation"
)

// doubtingClock has jumped forwards by doubt, so only older events are known to have their apparent age.
type doubtingClock struct {
	now   time.Time
	doubt time.Duration
}

func (c doubtingClock) Now() time.Time                     { return c.now }
func (c doubtingClock) Cutoff(age time.Duration) time.Time { return c.now.Add(-age - c.doubt) }

func expiriesOf(s *revocation.SignOuts, pageSize int) map[string]int64 {
	all := map[string]int64{}
	for page := s.After(0, pageSize); len(page) > 0; page = s.After(page[len(page)-1].Sequence, pageSize) {
		for _, e := range page {
			all[e.Subject+"/"+e.ID] = e.Expires.Unix()
		}
	}
	return all
}

func TestSignOutsAndTheirCopyMatchAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list, copied, base *revocation.SignOuts
		model, modelOfBase, now := map[string]int64{}, map[string]int64{}, epoch
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			switch rapid.IntRange(0, 4).Draw(t, "operation") {
			case 0:
				now = now.Add(time.Duration(rapid.IntRange(0, 200).Draw(t, "seconds")) * time.Second)
				if through, ok := list.Expirable(doubtingClock{now: now}); ok {
					list = list.Expire(through)
				}
				maps.DeleteFunc(model, func(_ string, expires int64) bool { return expires <= now.Add(-revocation.SignOutGrace).Unix() })
			case 1:
				if got := expiriesOf(base, 3); !maps.Equal(got, modelOfBase) {
					t.Fatalf("an earlier list after later changes: got %v, want %v", got, modelOfBase)
				}
				copied = copied.Apply(list.Changes("t", base))
				base, modelOfBase = list, maps.Clone(model)
				if got := expiriesOf(copied, 100); !maps.Equal(got, model) || copied.Last() != list.Last() || copied.Bytes() != list.Bytes() {
					t.Fatalf("the copy: got %v at %d, want %v at %d", got, copied.Last(), model, list.Last())
				}
			default:
				e := revocation.SignOut{
					Subject: rapid.StringMatching("[ab]{1,2}").Draw(t, "subject"), ID: rapid.StringMatching("[xyz]").Draw(t, "id"),
					RevokedAt: now, Expires: now.Add(time.Duration(rapid.IntRange(0, 300).Draw(t, "lifetime")) * time.Second),
				}
				list = list.Merge(e)
				model[e.Subject+"/"+e.ID] = max(model[e.Subject+"/"+e.ID], e.Expires.Unix())
				if list.Get(e.Subject, e.ID) == nil {
					t.Fatalf("Get after Merge(%+v): got nil", e)
				}
			}
			if got := expiriesOf(list, 2); !maps.Equal(got, model) || list.Len() != len(model) {
				t.Fatalf("entries: got %d, %v, want %v", list.Len(), got, model)
			}
		}
	})
}

func TestClockJumpEndsNoSignOut(t *testing.T) {
	list := new(revocation.SignOuts).Merge(revocation.SignOut{Subject: "ann", ID: "1", RevokedAt: epoch, Expires: epoch.Add(time.Hour)})
	if through, ok := list.Expirable(doubtingClock{now: epoch.Add(24 * time.Hour), doubt: 24 * time.Hour}); ok {
		t.Errorf("Expirable after a jump: got %s, want nothing", through)
	}
	jumped := list.Expire(epoch.Add(24 * time.Hour)).Merge(revocation.SignOut{Subject: "ann", ID: "2", RevokedAt: epoch, Expires: epoch.Add(time.Hour)})
	if copied := list.Apply(jumped.Changes("t", list)); copied.Get("ann", "2") == nil {
		t.Error("a sign-out after the clock has moved back: got none in the copy, want it")
	}
}

// BenchmarkSignOut adds one sign-out to a list of 300,000, and reads it as a relay's poll does.
func BenchmarkSignOut(b *testing.B) {
	entry := func(i int) revocation.SignOut {
		return revocation.SignOut{Subject: fmt.Sprint("user-", i), ID: fmt.Sprintf("%022d", i), RevokedAt: epoch, Expires: epoch.Add(time.Hour)}
	}
	entries := make([]revocation.SignOut, 300_000)
	for i := range entries {
		entries[i] = entry(i)
	}
	list := new(revocation.SignOuts).Merge(entries...)
	b.ReportAllocs()
	for i := len(entries); b.Loop(); i++ {
		if got := list.Merge(entry(i)).After(list.Last(), 1000); len(got) != 1 {
			b.Fatalf("After: got %d entries, want 1", len(got))
		}
	}
}
