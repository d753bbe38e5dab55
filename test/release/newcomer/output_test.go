package newcomer

import "testing"

func TestShows(t *testing.T) {
	for _, c := range []struct {
		page, printed string
		varies, want  bool
	}{
		{"a  b\n", "a\tb\n\n", false, true},
		{"a\n", "a\nb\n", false, false},
		{"b\n", "a\nb\n", false, false},
		{"a.c\n", "abc\n", false, false},
		{"…\nc\n", "a\nb\nc\n", false, true},
		{"a…\n", "ab\n", false, true},
		{"a…\n", "ab\nc\n", false, false},
		{"at 2027-01-02T10:00:00.5Z in 3ms\n", "at 2028-03-04T11:12:13+01:00 in 1.5s\n", false, true},
		{"offset 1\n", "offset 2\n", false, false},
		{"offset 1\n", "offset 2,000\n", true, true},
	} {
		if got := (Block{Output: c.page, Varies: c.varies}).Shows(c.printed); got != c.want {
			t.Errorf("compare %q with %q: got %t, want %t", c.page, c.printed, got, c.want)
		}
	}
}

func TestExpectedFailure(t *testing.T) {
	for command, want := range map[string]bool{"echo no; false": true, "echo no": false} {
		paths, err := parse("<!-- test: example, fails -->\n```sh\n" + command + "\n```\n<!-- test: example, output -->\n```\nno\n```\n")
		if err != nil {
			t.Fatal(err)
		}
		printed, err := newTestShell(t).Run(t.Context(), paths[Example])
		if got := err == nil && paths[Example][0].Shows(printed[0]); got != want {
			t.Errorf("run %q: got output %q and error %v, want success %t", command, printed, err, want)
		}
	}
}

func FuzzPage(f *testing.F) {
	f.Add("<!-- test: example -->\n```\nx\n```\n<!-- test: example, output varies -->\n```\n…\n(1…\n```\n")
	f.Fuzz(func(t *testing.T, page string) {
		paths, _ := parse(page)
		for _, b := range paths[Example] {
			if !b.Shows(b.Output) {
				t.Errorf("compare %q with itself: got a difference, want none", b.Output)
			}
		}
	})
}
