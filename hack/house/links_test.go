package house

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLinks(t *testing.T) {
	files := map[string][]byte{}
	for _, name := range tracked(t) {
		switch source := read(t, name); {
		case source == nil: // deleted, but still in git's index
		case name == "hack/house/links_test.go", // contains broken examples
			strings.HasPrefix(name, "broker/pglog/migrations/"),      // released migrations are never edited
			strings.HasPrefix(name, "test/release/compat/testdata/"): // recorded from earlier releases
			files[name] = nil
		default:
			files[name] = source
		}
	}
	for _, broken := range brokenLinks(files) {
		t.Error(broken)
	}
}

func TestBrokenLinks(t *testing.T) {
	const target = "# Flow control\n## `on_full`: what *happens*?\n## Flow control\n```\n# comment\n```\n"
	for _, c := range []struct{ name, file, source, want string }{
		{"file and directory", "docs/x/b.md", "[a](../a.md) [d](../x/) [r](/docs/a.md)", ""},
		{"headings", "docs/b.md", "# Own\n[a](#own) [b](a.md#on_full-what-happens) [c](a.md#flow-control-1)", ""},
		{"external", "docs/b.md", "[a](https://example.com/docs/gone.md)", ""},
		{"code is not a link", "docs/b.md", "`[a](gone.md)`\n```\n[a](gone.md)\n```\n", ""},
		{"missing file in a table", "docs/b.md", "| a |\n|---|\n| [a](gone.md) |\n", "gone.md: no such file"},
		{"reference link", "docs/b.md", "[a]\n\n[a]: gone.md", "gone.md: no such file"},
		{"image", "docs/b.md", "![a](gone.png)", "gone.png: no such file"},
		{"outside the repository", "b.md", "[a](../b.md)", "../b.md: no such file"},
		{"code is not a heading", "docs/b.md", "[a](a.md#comment)", "a.md#comment: no such heading"},
		{"invalid escape", "docs/b.md", "[a](%zz)", "%zz: invalid URL"},
		{"path in a comment", "x/x.go", "// See docs/a.md and docs/gone.md.", "docs/gone.md: no such file"},
		{"path in a test", "x/x.go", `read("../docs/gone.md")`, "docs/gone.md: no such file"},
		{"heading in a chart", "x/x.yaml", "runbook: docs/a.md#gone", "docs/a.md#gone: no such heading"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var want []string
			if c.want != "" {
				want = []string{c.file + ": " + c.want}
			}
			got := brokenLinks(map[string][]byte{"docs/a.md": []byte(target), c.file: []byte(c.source)})
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}
