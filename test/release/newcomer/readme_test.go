package newcomer

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	root   = "../../.."
	readme = "README.md"
	// omittedCommand has its own step in .ci/run, so TestLaptop does not repeat it.
	omittedCommand = "make test"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// pages returns README.md and the getting-started pages, relative to the repository root.
func pages(t *testing.T) []string {
	t.Helper()
	start, err := fs.Glob(os.DirFS(root), "docs/start/*.md")
	if err != nil || len(start) == 0 {
		t.Fatalf("no getting-started pages: %v", err)
	}
	return append([]string{readme}, start...)
}

func pathBlocks(t *testing.T, page, name string) []Block {
	t.Helper()
	blocks, err := ReadPath(filepath.Join(root, page), name)
	if err != nil {
		t.Fatal(err)
	}
	return blocks
}

// The one README command that TestLaptop omits must be a CI step.
func TestOmittedCommandRunsInCI(t *testing.T) {
	if _, err := OmitCommand(pathBlocks(t, readme, Laptop), omittedCommand); err != nil {
		t.Error(err)
	}
	if step := regexp.MustCompile(`(?m)^step [a-z]+ [0-9]+ (\S+ )?` + omittedCommand + `$`); !step.MatchString(readFile(t, ".ci/run")) {
		t.Errorf(".ci/run has no step that runs %q", omittedCommand)
	}
}

// Every deployment in the cluster path must name the placeholder image, and the FelixBroker sample the image that users replace.
func TestImage(t *testing.T) {
	for _, b := range pathBlocks(t, ClusterPage, Cluster) {
		if got, want := strings.Count(b.Text, "IMAGE="+Image), strings.Count(b.Text, "make deploy"); got != want {
			t.Errorf("the block at line %d names %s %d times, want %d", b.Line, Image, got, want)
		}
	}
	if sample := readFile(t, "config/samples/felixbroker.yaml"); strings.Count(sample, "image: felix:latest\n") != 1 {
		t.Errorf("config/samples/felixbroker.yaml:\n%s", sample)
	}
}

// The README's Kubernetes commands are tested through ClusterPage: they must be its first commands.
func TestReadmeMatchesKubernetesQuickStart(t *testing.T) {
	commands := func(page string) []string {
		var all []string
		for _, b := range pathBlocks(t, page, Cluster) {
			all = append(all, b.Commands()...)
		}
		return all
	}
	got, want := commands(readme), commands(ClusterPage)
	if len(got) > 5 || slices.ContainsFunc(got, func(c string) bool { return strings.ContainsAny(c, "&|;") }) {
		t.Errorf("commands of %s: got %q, want at most five simple ones", readme, got)
	}
	if diff := cmp.Diff(got, want[:min(len(got), len(want))]); diff != "" {
		t.Errorf("commands (-%s +%s):\n%s", readme, ClusterPage, diff)
	}
}

// Every make target that a page mentions must appear in `make help`, as a target or as a binary of `make build`.
func TestTargets(t *testing.T) {
	makefile := readFile(t, "Makefile")
	for _, page := range pages(t) {
		for _, m := range regexp.MustCompile("(?m)(?:`|^)make ([a-z0-9/-]+)").FindAllStringSubmatch(readFile(t, page), -1) {
			if !regexp.MustCompile(`(?m)^(` + m[1] + `:|build:.* ` + m[1] + ` ).*## `).MatchString(makefile) {
				t.Errorf("%s mentions `make %s`, which the Makefile does not document", page, m[1])
			}
		}
	}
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
		Laptop:  {{Line: 7, Text: "serve\n", Server: true}, {Line: 17, Text: "package b\n", File: "a/b.go"}},
		Cluster: {{Line: 11, Text: "one # comment\n\ntwo\n"}},
	}
	if diff := cmp.Diff(got, want); err != nil || diff != "" {
		t.Errorf("%v (-got +want)\n%s", err, diff)
	}
	if diff := cmp.Diff(want[Cluster][0].Commands(), []string{"one", "two"}); diff != "" {
		t.Error(diff)
	}
	less, err := OmitCommand(want[Cluster], "one")
	if err != nil || less[0].Text != "\ntwo\n" || want[Cluster][0].Text == less[0].Text {
		t.Errorf("without a line: %+v, %v", less, err)
	}
	if _, err := OmitCommand(want[Cluster], "three"); err == nil {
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
