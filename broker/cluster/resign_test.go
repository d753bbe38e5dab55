package cluster

import "testing"

func TestRemovalWaitsForRedirects(t *testing.T) {
	for down, want := range map[string]string{"": "wait c1", "c": "remove c1"} {
		v := tableView("a1", "a1 b1 c1 d1", "", "a b d", "", "a1 b1 c1 d1", down, "")
		v.crowded = []string{"c"}
		if got := nextStep(v); got.brief() != want {
			t.Errorf("down %q: got %s (%s), want %s", down, got.brief(), got.reason, want)
		}
	}
}
