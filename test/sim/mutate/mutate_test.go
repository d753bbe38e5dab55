package main

import (
	"fmt"
	"strings"
	"testing"
)

func repository() *overlay { return &overlay{root: "../../..", files: map[string]string{}} }

func TestEveryBugAppliesToTheSource(t *testing.T) {
	o := repository()
	if err := o.plant(bugs); err != nil {
		t.Fatal(err)
	}
	for _, b := range bugs {
		if want := fmt.Sprintf("planted(%q)", b.name); !strings.Contains(o.files[b.file], want) {
			t.Errorf("plant %s: %s lacks the condition %s", b.name, b.file, want)
		}
	}
}

func TestEveryLimitAppliesToTheSource(t *testing.T) {
	if err := repository().lower(limits); err != nil {
		t.Fatal(err)
	}
}

func TestOutdatedBugIsRejected(t *testing.T) {
	for correct, want := range map[string]string{"c": "1:3: expected 'package'", "z": "0 matches", "a": "2 matches"} {
		o := &overlay{files: map[string]string{"p/p.go": "  package p"}}
		if err := o.plant([]bug{{"name", finder{}, "p/p.go", correct, "BUG"}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("replace %q: got %v, want %q", correct, err, want)
		}
	}
}

func TestBugIsFoundOnlyByASeedThatPassesWithoutIt(t *testing.T) {
	const output = "--- PASS: TestA (1s)\n    a.go:1: 00:00:01.000 kill n1\n    a.go:2: a record is lost\n"
	failsFrom := map[string]uint64{"found": 12, "masked": 14, "": 14, "missed": 15}
	for name, want := range map[string]string{
		"found":  "after 3 seeds: a.go:2: a record is lost\n<nil>",
		"masked": "seed 14 fails without a planted bug\nTestA: 5 seeds from 10 did not find [masked]",
		"missed": "5 seeds from 10 did not find [missed]",
	} {
		var out strings.Builder
		s := search{first: 10, count: 5, out: &out, run: func(_ finder, bug string, seed uint64) (result, error) {
			return result{failed: seed >= failsFrom[bug], output: reachedPrefix + name + "\n" + output}, nil
		}}
		fmt.Fprint(&out, s.findAll([]bug{{name: name, foundBy: explorer("TestA")}}))
		if got := out.String(); !strings.Contains(got, want) {
			t.Errorf("find %s: got %q, want %q", name, got, want)
		}
	}
}

func TestTimeoutDoesNotFindABug(t *testing.T) {
	for output, want := range map[string]bool{
		"panic: test timed out after 10m0s\n":                            false,
		"panic: TestA/1: the simulated clock has stopped. A loop\n":      false,
		"panic: index out of range\n":                                    true,
		"    a.go:2: a record is lost\npanic: test timed out after 1s\n": true,
	} {
		s := search{out: new(strings.Builder), run: func(finder, string, uint64) (result, error) {
			return result{failed: true, output: output}, nil
		}}
		missed, err := s.tryBugs(explorer("TestA"), []string{"a"}, 0, reachedPrefix+"a\n")
		if got := len(missed) == 0; err != nil || got != want {
			t.Errorf("run that prints %q: got found %t and error %v, want found %t", output, got, err, want)
		}
	}
}

func TestBugWithUnknownTestIsRejected(t *testing.T) {
	b := bugs[0]
	b.foundBy = scripted("test/sim", "TestExplor/subtest")
	const want = "test/sim has no test TestExplor;"
	if err := repository().plant([]bug{b}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("plant a bug for %s: got %v, want %q", b.foundBy.test, err, want)
	}
}

func TestScriptedTestRunsOnceWithEachOfItsBugs(t *testing.T) {
	var runs []string
	s := search{first: 10, count: 5, out: new(strings.Builder), run: func(f finder, bug string, seed uint64) (result, error) {
		runs = append(runs, fmt.Sprintf("%s:%s:%d", f.test, bug, seed))
		return result{failed: bug == "a", output: reachedPrefix + "a\n" + reachedPrefix + "c\n--- PASS: TestA (1s)\n"}, nil
	}}
	err := s.findAll([]bug{
		{name: "a", foundBy: scripted("p", "TestA")},
		{name: "b", foundBy: scripted("p", "TestA/absent")},
		{name: "c", foundBy: scripted("p", "TestA")},
	})
	if got, want := strings.Join(runs, " "), "TestA::1 TestA:a:1 TestA:c:1 TestA/absent::1"; got != want {
		t.Errorf("runs: got %q, want %q", got, want)
	}
	if want := "did not find [c]\nTestA/absent is skipped or matches no test"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("find the bugs: got %v, want %q", err, want)
	}
}
