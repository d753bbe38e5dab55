package house

import (
	"bytes"
	"path"
	"regexp"
	"strings"
	"testing"
)

func TestDocsNameReleasesByNumber(t *testing.T) {
	const table = "docs/reference/compatibility.md"
	commits := regexp.MustCompile(`Commit: "([0-9a-f]{7})`).FindAllSubmatch(read(t, "test/release/release/list.go"), -1)
	if len(commits) == 0 {
		t.Fatal("list the released commits: got none, want those of the compatibility suite")
	}
	for _, name := range tracked(t) {
		if path.Ext(name) != ".md" {
			continue
		}
		page := read(t, name)
		for _, commit := range commits {
			if got, want := bytes.Contains(page, commit[1]), name == table; got != want {
				t.Errorf("search %s for commit %s: got %t, want %t; only %s maps release numbers to commits", name, commit[1], got, want, table)
			}
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	index := string(read(t, "docs/README.md"))
	for _, name := range tracked(t) {
		if match, _ := path.Match("docs/*/*.md", name); match && !strings.Contains(index, "("+strings.TrimPrefix(name, "docs/")+")") {
			t.Errorf("search docs/README.md for %s: got no link, want one with a description", name)
		}
	}
}

func TestReadmeIsShort(t *testing.T) {
	if got := bytes.Count(read(t, "README.md"), []byte("\n")); got > 150 {
		t.Errorf("count the lines of README.md: got %d, want at most 150", got)
	}
}
