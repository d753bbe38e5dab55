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
		if err := o.plant([]bug{{"name", "p/p.go", correct, "BUG"}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("replace %q: got %v, want %q", correct, err, want)
		}
	}
}

func TestBugIsFoundOnlyByASeedThatPassesWithoutIt(t *testing.T) {
	const output = "--- FAIL\n    a.go:1: 00:00:01.000 kill n1\n    a.go:2: a record is lost\n"
	failsFrom := map[string]uint64{"found": 12, "masked": 14, "": 14, "missed": 15}
	for name, want := range map[string]string{
		"found":  "after 3 seeds: a.go:2: a record is lost\n<nil>",
		"masked": "seed 14 fails without a planted bug\n5 seeds from 10 did not find [masked]",
		"missed": "5 seeds from 10 did not find [missed]",
	} {
		var out strings.Builder
		s := search{first: 10, count: 5, out: &out, explore: func(bug string, seed uint64) (result, error) {
			return result{failed: seed >= failsFrom[bug], output: reachedPrefix + name + "\n" + output}, nil
		}}
		fmt.Fprint(&out, s.findAll([]string{name}))
		if got := out.String(); !strings.Contains(got, want) {
			t.Errorf("find %s: got %q, want %q", name, got, want)
		}
	}
}
