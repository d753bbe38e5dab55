package newcomer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func newTestShell(t *testing.T) Shell {
	return Shell{Dir: t.TempDir(), Env: os.Environ(), Ready: func(out string) bool { return strings.Contains(out, "here") }}
}

// Blocks share variables unless a server block separates them. Run stops the server and waits for it to exit.
func TestRun(t *testing.T) {
	s := newTestShell(t)
	got, err := s.Run(t.Context(), []Block{
		{Text: "x=1; cat\n"}, // standard input is empty
		{Text: "echo $x\n"},
		{Text: "trap 'echo ended >end; exit 0' INT\necho here\nwhile :; do sleep 0.1 || :; done\n", Server: true},
		{Text: "package a\n", File: "a/a.go"},
		{Text: "echo \"${x-unset}\"; cat a/a.go\n"},
	})
	if diff := cmp.Diff(got, []string{"", "1\n", "here\n", "", "unset\npackage a\n"}); err != nil || diff != "" {
		t.Errorf("%v (-got +want)\n%s", err, diff)
	}
	if text, err := os.ReadFile(filepath.Join(s.Dir, "end")); err != nil || string(text) != "ended\n" {
		t.Errorf("the terminal that stayed: %q, %v", text, err)
	}
}

// Two servers of one page may use the same port.
func TestRunStopsServerBeforeStartingNext(t *testing.T) {
	server := Block{Text: "mkdir port\ntrap 'rmdir port; exit 0' INT\necho here\nwhile :; do sleep 0.1 || :; done\n", Server: true}
	if _, err := newTestShell(t).Run(t.Context(), []Block{server, server, {Text: "test -d port\n"}}); err != nil {
		t.Error(err)
	}
}

func TestRunWaitsForAServersBackgroundJobs(t *testing.T) {
	s := newTestShell(t)
	server := Block{Server: true, Text: `trap '' INT TERM
(until [ -e ended ]; do sleep 0.1; done; sleep 0.2; echo >stopped) >/dev/null 2>&1 &
trap 'echo >ended; exit 0' INT
echo here
while :; do sleep 0.1 || :; done
`}
	if _, err := s.Run(t.Context(), []Block{server}); err != nil {
		t.Fatalf("run the server: got %v, want no error", err)
	}
	if _, err := os.Stat(filepath.Join(s.Dir, "stopped")); err != nil {
		t.Errorf("read the job's last file: got %v, want the job to have exited", err)
	}
}

// A failed command, even inside a pipeline, stops the run, and the error identifies its block.
func TestRunFails(t *testing.T) {
	for name, blocks := range map[string][]Block{
		"command": {{Text: "true\n", Line: 3}, {Text: "false\necho not reached >no\n", Line: 7}, {Text: "echo not reached >no\n"}},
		"pipe":    {{Text: "false | cat\necho not reached >no\n", Line: 7}},
		"unset":   {{Text: "echo $nobody\n", Line: 7}},
		"ended":   {{Text: "true\n", Server: true, Line: 7}, {Text: "echo not reached >no\n"}},
		"early":   {{Text: "echo $$ >pid; echo here\n", Server: true, Line: 7}, {Text: "while kill -0 $(cat pid) 2>/dev/null; do sleep 0.1 || :; done\n"}},
		"bad end": {{Text: "trap 'exit 3' INT\necho here\nwhile :; do sleep 0.1 || :; done\n", Server: true, Line: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestShell(t)
			if got, err := s.Run(t.Context(), blocks); err == nil || !strings.Contains(err.Error(), "line 7") {
				t.Errorf("%q, %v", got, err)
			}
			if _, err := os.Stat(filepath.Join(s.Dir, "no")); err == nil {
				t.Error("it went on")
			}
		})
	}
}
