package clusterid

import "testing"

func TestSupersedes(t *testing.T) {
	first := Successor("ab12")
	second := Successor(first)
	for _, c := range []struct {
		id, old string
		want    bool
	}{
		{first, "ab12", true},
		{second, first, true},
		{second, "ab12", true},
		{"ab12", first, false},
		{first, first, false},
		{first, Successor("ab12"), false},
		{first, "cd34", false},
		{first, "", false},
	} {
		if got := Supersedes(c.id, c.old); got != c.want {
			t.Errorf("Supersedes(%q, %q) = %v", c.id, c.old, got)
		}
	}
}

func FuzzSupersedes(f *testing.F) {
	f.Add("ab12-r1-00", "ab12")
	f.Fuzz(func(t *testing.T, a, b string) {
		if Supersedes(a, b) && Supersedes(b, a) {
			t.Errorf("%q and %q would fence each other", a, b)
		}
	})
}
