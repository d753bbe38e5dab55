package newcomer

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	root   = "../.."
	readme = root + "/README.md"
	// tested is run by .ci/run itself; run here as well, it would run its own test.
	tested = "make test"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func path(t *testing.T, name string) []Block {
	t.Helper()
	blocks, err := Path(readme, name)
	if err != nil {
		t.Fatal(err)
	}
	return blocks
}

// TestWhatOthersRun: the command of README.md that is not run along the laptop's path is a step of .ci/run, word for word.
func TestWhatOthersRun(t *testing.T) {
	if _, err := Without(path(t, Laptop), tested); err != nil {
		t.Error(err)
	}
	if step := regexp.MustCompile(`(?m)^step [a-z]+ [0-9]+ ` + tested + `$`); !step.MatchString(read(t, ".ci/run")) {
		t.Errorf(".ci/run has no step that runs %q", tested)
	}
}

// TestImage: the cluster's path names the reader's image once, and the brokers' sample has what the reader replaces.
func TestImage(t *testing.T) {
	n := 0
	for _, b := range path(t, Cluster) {
		n += strings.Count(b.Text, Image)
	}
	if n != 1 {
		t.Errorf("the cluster's path names %s %d times, want once", Image, n)
	}
	if sample := read(t, "config/samples/felixbroker.yaml"); strings.Count(sample, "image: felix:latest\n") != 1 {
		t.Errorf("config/samples/felixbroker.yaml:\n%s", sample)
	}
}

// TestTargets: every `make X` of README.md is a target, and `make help` shows it.
func TestTargets(t *testing.T) {
	makefile := read(t, "Makefile")
	for _, m := range regexp.MustCompile("(?m)(?:`|^)make ([a-z0-9-]+)").FindAllStringSubmatch(read(t, "README.md"), -1) {
		if !regexp.MustCompile(`(?m)^`+m[1]+`:.* ## `).MatchString(makefile) && m[1] != "help" {
			t.Errorf("README.md says `make %s`, which the Makefile does not explain", m[1])
		}
	}
}

// TestLinks: what a document of the project links to is there, the heading as well.
func TestLinks(t *testing.T) {
	documents := []string{"README.md", "CONTRIBUTING.md", "charts/felix/README.md", "test/e2e/README.md"}
	for _, pattern := range []string{"docs/*.md", "docs/internals/formats/*.md"} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil || len(files) == 0 {
			t.Fatal(pattern, err)
		}
		for _, f := range files {
			documents = append(documents, strings.TrimPrefix(f, root+"/"))
		}
	}
	for _, doc := range documents {
		for _, m := range regexp.MustCompile(`\]\(([^)\s]+)\)`).FindAllStringSubmatch(read(t, doc), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := doc
			if file != "" {
				target = filepath.Join(filepath.Dir(doc), file)
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s links to %s: %v", doc, m[1], err)
			} else if anchor != "" && !slices.Contains(anchors(read(t, target)), anchor) {
				t.Errorf("%s links to %s, and %s has no such heading", doc, m[1], target)
			}
		}
	}
}

// anchors are what a code host calls the headings of a document.
func anchors(text string) []string {
	var all []string
	inside := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, fence) {
			inside = !inside
		}
		if title := strings.TrimLeft(line, "#"); !inside && title != line && strings.HasPrefix(title, " ") {
			name := regexp.MustCompile(`[^\pL\pN _-]`).ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), "")
			all = append(all, strings.ReplaceAll(name, " ", "-"))
		}
	}
	return all
}

func TestParse(t *testing.T) {
	text := strings.Join([]string{
		"```", "not marked", "<!-- test: laptop -->", "```",
		"<!-- test: laptop, until Ctrl-C -->", "```sh", "serve", "```",
		"<!-- test: cluster -->", "```sh", "one # comment", "", "two", "```",
		"<!-- test: laptop, file a/b.go -->", "```go", "package b", "```", "",
	}, "\n")
	got, err := parse(text)
	want := map[string][]Block{
		Laptop:  {{Line: 7, Text: "serve\n", Stays: true}, {Line: 17, Text: "package b\n", File: "a/b.go"}},
		Cluster: {{Line: 11, Text: "one # comment\n\ntwo\n"}},
	}
	if diff := cmp.Diff(got, want); err != nil || diff != "" {
		t.Errorf("%v (-got +want)\n%s", err, diff)
	}
	if diff := cmp.Diff(want[Cluster][0].Commands(), []string{"one", "two"}); diff != "" {
		t.Error(diff)
	}
	less, err := Without(want[Cluster], "one")
	if err != nil || less[0].Text != "\ntwo\n" || want[Cluster][0].Text == less[0].Text {
		t.Errorf("without a line: %+v, %v", less, err)
	}
	if _, err := Without(want[Cluster], "three"); err == nil {
		t.Error("a line that is not there can be left out")
	}
	for _, wrong := range []string{
		"<!-- test: laptop -->\n\n```\nx\n```\n", "<!-- test: laptop -->\n", "<!-- test: labtop -->\n```\nx\n```\n",
		"<!-- test: laptop, file -->\n```\nx\n```\n", "<!-- test: laptop -->\n```\nx\n",
	} {
		if got, err := parse(wrong); err == nil {
			t.Errorf("%q was read as %+v", wrong, got)
		}
	}
}
