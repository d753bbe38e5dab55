package lineage

import (
	"bytes"
	"encoding/hex"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCompare(t *testing.T) {
	const leader = math.MaxUint64
	shared := Term{2, 1, 20}
	log := func(commit, last uint64, terms ...Term) History {
		return History{Terms: append([]Term{shared}, terms...), Commit: commit, Last: last}
	}
	for name, tc := range map[string]struct {
		local, other    History
		accepts, forked bool
	}{
		"empty replica":                  {History{}, log(9, leader), true, false},
		"lagging follower":               {log(3, 4), log(9, leader, Term{3, 8, 30}), true, false},
		"uncommitted tail":               {log(7, 12), log(9, leader, Term{3, 8, 30}), true, false},
		"uncommitted term":               {log(7, 12, Term{3, 8, 30}), log(9, leader, Term{4, 8, 40}), true, false},
		"follower sampled after leader":  {log(50, 50), log(9, leader), true, false},
		"lagging candidate":              {log(9, 9), log(3, 4), false, false},
		"deposed leader":                 {log(9, 9, Term{3, 8, 30}), log(7, leader), false, false},
		"rollback within a term":         {log(8, 8), log(9, leader, Term{3, 8, 30}), false, true},
		"reused term":                    {log(9, 9, Term{3, 8, 30}), log(9, leader, Term{3, 8, 31}), false, true},
		"reused term, uncommitted":       {log(7, 8, Term{3, 8, 30}), log(7, leader, Term{3, 8, 31}), false, true},
		"higher term and longer log":     {log(8, 9, Term{3, 8, 30}), log(90, 90, Term{7, 8, 70}), false, true},
		"term reused after an upgrade":   {log(9, 9, Term{3, 8, 0}), log(9, leader, Term{3, 8, 31}), false, true},
		"snapshot of an earlier release": {History{Commit: 9, Last: 9}, log(9, leader), true, false},
		"no terms in common":             {log(3, 3), History{Terms: []Term{{9, 50, 90}}, Commit: 60, Last: leader}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := tc.local.Accepts(tc.other); got != tc.accepts {
				t.Errorf("Accepts = %v", got)
			}
			if Forked(tc.local, tc.other) != tc.forked || Forked(tc.other, tc.local) != tc.forked {
				t.Errorf("Forked is not %v in both directions", tc.forked)
			}
		})
	}
}

func TestPrefix(t *testing.T) {
	h := History{Terms: []Term{{2, 1, 20}, {3, 8, 30}}, Last: 9}
	if diff := cmp.Diff(h.Prefix(7, 2), h.Terms[:1]); diff != "" {
		t.Error(diff)
	}
	if h.Prefix(7, 3) != nil || h.Prefix(10, 3) != nil {
		t.Error("Prefix returned terms for an entry outside the history")
	}
}

func TestEncoding(t *testing.T) {
	const v1 = "01" + "0000000000000004" + "0000000000000005" + "0000000000000002" + "0000000000000001" + "00000000000000ff"
	if got := hex.EncodeToString(History{Terms: []Term{{2, 1, 255}}, Commit: 4, Last: 5}.Append(nil)); got != v1 {
		t.Errorf("got %s, want %s", got, v1)
	}
	long := History{Last: 2 * MaxTerms}
	for i := range long.Last {
		long.Terms = append(long.Terms, Term{i + 1, i + 1, i})
	}
	got, err := Decode(long.Append(nil))
	if diff := cmp.Diff(got.Terms, long.Terms[MaxTerms:]); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(History{Terms: []Term{{2, 1, 20}, {3, 8, 30}}, Commit: 8, Last: 9}.Append(nil))
	f.Add([]byte{version})
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := Decode(b)
		if err == nil && (!bytes.Equal(h.Append(nil), b) || !h.Accepts(h) || Forked(h, h)) {
			t.Errorf("%+v is inconsistent with itself", h)
		}
	})
}
