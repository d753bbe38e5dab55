package cluster

import "testing"

func TestSupersedes(t *testing.T) {
	first := successorID("ab12")
	second := successorID(first)
	for _, c := range []struct {
		id, old string
		want    bool
	}{
		{first, "ab12", true},
		{second, first, true},
		{second, "ab12", true},
		{"ab12", first, false},
		{first, first, false},
		{first, successorID("ab12"), false},
		{first, "cd34", false},
		{first, "", false},
	} {
		if got := supersedes(c.id, c.old); got != c.want {
			t.Errorf("supersedes(%q, %q) = %v", c.id, c.old, got)
		}
	}
}

func FuzzSupersedes(f *testing.F) {
	f.Add("ab12-r1-00", "ab12")
	f.Fuzz(func(t *testing.T, a, b string) {
		if supersedes(a, b) && supersedes(b, a) {
			t.Errorf("%q and %q would fence each other", a, b)
		}
	})
}
