package house

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// The long suite repeats only the tests that testkit has seen, so a direct call would keep a case out of CI.
func TestShortRunsGoThroughTestkit(t *testing.T) {
	got := string(command(t, "git", "grep", "--untracked", "-l", `testing[.]Short(`, "--", "*.go"))
	if want := "internal/testkit/marks.go\ntest/interop/postgres/main_test.go\n"; got != want {
		t.Errorf("files that check -short instead of calling testkit.Long or testkit.Short: got %q, want %q", got, want)
	}
}

func TestSuitesAreDeclaredOnce(t *testing.T) {
	declaration, seen := regexp.MustCompile(`^([a-z0-9-]+) (busy|clusters|waits|alone|last|soak) [1-9]\d* \S`), map[string]bool{}
	for line := range strings.SplitSeq(strings.TrimSpace(string(command(t, "hack/suite.sh", "--table"))), "\n") {
		m := declaration.FindStringSubmatch(line)
		if m == nil || seen[m[1]] {
			t.Fatalf("list the suites: got %q, want a new name in the form %s", line, declaration)
		}
		seen[m[1]] = true
	}
}

func TestSuitesThatRunAloneAreAtTheEndsOfTheQueue(t *testing.T) {
	var kinds string
	for line := range strings.Lines(string(command(t, "hack/suite.sh", "--table"))) {
		kinds += strings.Fields(line)[1] + " "
	}
	if want := regexp.MustCompile(`^(alone )+((busy|clusters|waits|soak) )+(last )+$`); !want.MatchString(kinds) {
		t.Errorf("list the kinds of the suites: got %q, want %s", kinds, want)
	}
}

// runSteps runs commands of the step runner and its summary. LOCK is a path that the steps can create.
func runSteps(t *testing.T, script string) (output string, err error) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the step runner requires bash 4 and GNU coreutils")
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", ". hack/steps.sh\n"+script+"\nsummary")
	cmd.Dir, cmd.Env = root(t), append(os.Environ(), "LOCK="+t.TempDir()+"/lock")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestQueueRunsEveryStepAndReportsFailures(t *testing.T) {
	out, err := runSteps(t, `
		for name in first second; do enqueue $name busy 2 sh -c 'mkdir "$LOCK" && sleep 0.1 && rmdir "$LOCK"'; done
		enqueue broken waits 2 false
		enqueue third waits 1 sh -c 'until [ -e "$LOCK.fourth" ]; do sleep 0.1; done' # needs a second lane
		enqueue fourth waits 1 touch "$LOCK.fourth"
		run_queue`)
	timed := regexp.MustCompile(`(?m)^ +\d+ +\d+  [a-z]+$`).FindAllString(out, -1)
	if err == nil || len(timed) != 5 || !strings.HasSuffix(out, "\nFAILED: broken\n") {
		t.Errorf("run the queue: got error %v and the output below, want five timed steps and one failure\n%s", err, out)
	}
}

func TestOnlyAnIdleStepRunsBesideOneThatRunsAlone(t *testing.T) {
	for kinds, want := range map[string]string{
		"alone busy clusters waits last idle": "alone idle",
		"last waits":                          "last",
		"busy alone last":                     "busy",
		"waits alone last":                    "waits",
		"idle alone":                          "alone idle",
		"clusters busy waits":                 "clusters waits",
	} {
		out, err := runSteps(t, `
			for kind in `+kinds+`; do enqueue $kind $kind 1 true; done
			start_queued
			echo "started:" $(printf '%s\n' "${!groups[@]}" | sort)
			run_queue`)
		if err != nil || !strings.HasPrefix(out, "started: "+want+"\n") {
			t.Errorf("start %s: got error %v and the output below, want to start %s first\n%s", kinds, err, want, out)
		}
	}
}

func TestTemporaryFilesMoveOnlyToAFileSystemWithSpace(t *testing.T) {
	dir := t.TempDir()
	for arguments, want := range map[string]bool{dir + " 0": true, dir + " 1000000000": false, dir + "/missing 0": false} {
		out, err := runSteps(t, "use_memory "+arguments+"\nstep files 1 sh -c 'echo \"using $TMPDIR\"'")
		if got := strings.Contains(out, "\nusing "+dir+"/"); err != nil || got != want {
			t.Errorf("use_memory %s: got moved=%t, error %v and the output below, want moved=%t\n%s", arguments, got, err, want, out)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("list the files after use_memory %s: got %v and error %v, want none", arguments, left, err)
		}
	}
}

func TestSummaryEndsWithTheCauseOfAFailure(t *testing.T) {
	const brokerLog = "; seq 20; exit 1"
	for _, c := range []struct{ minutes, command, want string }{
		{"1", `echo "    a_test.go:7: got 1, want 2"` + brokerLog, "a_test.go:7: got 1, want 2"},
		{"1", `printf "✖ a page loads (5.1ms)\n  Error: no response\n"` + brokerLog, "✖ a page loads (5.1ms)\nbroken: Error: no response"},
		{"1", `echo "FAILED test_a.py::test_b - assert 1 == 2"` + brokerLog, "FAILED test_a.py::test_b - assert 1 == 2"},
		{"1", `printf "FAIL  3.2 s  cluster a.B.test_c\nAssertionError: late\n"` + brokerLog, "FAIL  3.2 s  cluster a.B.test_c\nbroken: AssertionError: late"},
		{"1", `echo "npm: not found"; exit 1`, "npm: not found"},
		{"0.03", "printf ...; sleep 60", "=== broken timed out"},
	} {
		out, _ := runSteps(t, "step broken "+c.minutes+" sh -c '"+c.command+"'")
		if want := "\nbroken: " + c.want + "\nFAILED: broken\n"; !strings.HasSuffix(out, want) {
			t.Errorf("run %s: got the output below, want it to end with %q\n%s", c.command, want, out)
		}
	}
}

// With another version of any dependency, the test cluster's programs would compile client-go again, which takes minutes.
func TestClusterToolsShareClientGo(t *testing.T) {
	tools := string(read(t, "hack/k8s/go.mod"))
	modules := command(t, "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}} {{.Version}}{{end}}", "k8s.io/client-go/kubernetes")
	for module := range strings.Lines(string(modules)) {
		if want := strings.TrimSpace(module); !strings.Contains(tools, "\t"+want) {
			t.Fatalf("read hack/k8s/go.mod: got another version or none, want %s", want)
		}
	}
}
