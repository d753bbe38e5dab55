package main

import (
	"regexp"
	"slices"
	"testing"
	"time"
)

func testPlan() *plan {
	return newPlan(settings{duration: time.Second, dir: "d", idleSubscribers: 10, manySubscribers: 20})
}

// Every cell refers to an existing group and its commands, and every command is used by a cell.
func TestPlanIsConsistent(t *testing.T) {
	p := testPlan()
	commands := map[[2]string]bool{}
	for _, g := range p.groups {
		for _, c := range g.commands {
			key := [2]string{g.name, c.name}
			if _, twice := commands[key]; twice {
				t.Errorf("%v is there twice", key)
			}
			commands[key] = false
		}
	}
	use := func(c cell, v metricRef) {
		key := [2]string{c.group, v.command}
		if _, ok := commands[key]; !ok {
			t.Errorf("cell %q needs %v, which is not run", c.name, key)
		}
		commands[key] = true
	}
	for _, c := range p.cells {
		use(c, c.product)
		if c.reference != nil {
			use(c, *c.reference)
		}
		if c.limit == 0 && c.relation != reportOnly && c.unit != "records" && c.unit != "syncs" {
			t.Errorf("cell %q (%s) has no target", c.name, c.group)
		}
	}
	for key, used := range commands {
		if !used {
			t.Errorf("%v is run for nothing", key)
		}
	}
}

func TestPlanPassesItsSettings(t *testing.T) {
	for _, g := range testPlan().groups {
		for _, c := range g.commands {
			switch {
			case c.args[0] == "demo": // the demo manages its own temporary directory
			case c.tool == felix && !slices.Contains(c.args, "--json"):
				t.Errorf("%s: no --json", g.name)
			case c.tool == felix && !slices.Contains(c.args, "--dir"), c.tool == peers && !slices.Contains(c.args, "--dir"):
				t.Errorf("%s: %s keeps its data elsewhere", g.name, c.name)
			}
		}
	}
}

func TestOnly(t *testing.T) {
	p := testPlan().filter(regexp.MustCompile("^ping"))
	if len(p.groups) != 1 || len(p.cells) != 2 {
		t.Errorf("%d groups, %d cells", len(p.groups), len(p.cells))
	}
}
