package buildinfo

import (
	"regexp"
	"testing"
)

func TestChoose(t *testing.T) {
	const number = `^\d+\.\d+\.\d+$`
	for _, c := range []struct{ stamped, module, want string }{
		{"custom", "v1.2.3", "^custom$"},
		{Unstamped, "v1.2.3", "^v1.2.3$"},
		{Unstamped, "(devel)", number},
		{Unstamped, "v0.0.0-20270102100000-0123456789ab", number},
	} {
		if got := choose(c.stamped, c.module); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("choose(%q, %q): got %q, want %s", c.stamped, c.module, got, c.want)
		}
	}
}
