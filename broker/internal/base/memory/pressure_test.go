package memory

import (
	"slices"
	"testing"
)

func TestShortageEndsTheLongestStalls(t *testing.T) {
	for name, c := range map[string]struct {
		need shortage
		want []int // the stalls of the victims
	}{
		"no shortage":             {shortage{sweeps: stalledSweeps}, nil},
		"covered by ended holder": {shortage{bytes: 100, sweeps: stalledSweeps}, nil},
		"one is enough":           {shortage{bytes: 200, sweeps: stalledSweeps}, []int{70}},
		"short stalls are spared": {shortage{bytes: 900, sweeps: stalledSweeps}, []int{70, 60}},
		"urgent":                  {shortage{bytes: 900, sweeps: urgentSweeps}, []int{70, 60, 20}},
		"a few are spared":        {shortage{bytes: 900, spared: 200, sweeps: urgentSweeps}, []int{70}},
		"responses":               {shortage{sweeps: stalledSweeps, responses: []refusal{{nil, urgentSweeps}}}, []int{20}},
		"the tenant's responses":  {shortage{sweeps: stalledSweeps, responses: []refusal{{"a", urgentSweeps}}}, []int{20}},
		"another tenant's":        {shortage{sweeps: stalledSweeps, responses: []refusal{{"b", urgentSweeps}}}, nil},
	} {
		var got []int
		for _, s := range c.need.choose([]*stall{
			{bytes: 100, owner: "a"},
			{bytes: 100, sweeps: 20, owner: "a"},
			{bytes: 100, sweeps: 60},
			{bytes: 100, sweeps: 70},
			{bytes: 100, sweeps: 12, ended: true},
		}) {
			got = append(got, s.sweeps)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: choose returned the stalls %v, want %v", name, got, c.want)
		}
	}
}

type partOf string

func (p partOf) Whole() any { return string(p) }

func TestRefusalSelectsOnlyItsOwnLimit(t *testing.T) {
	holder := &stall{owner: partOf("slow"), sweeps: urgentSweeps}
	for r, want := range map[refusal]bool{
		{"slow", urgentSweeps}:         true,
		{partOf("slow"), urgentSweeps}: true,
		{"slow", stalledSweeps}:        false,
		{"prompt", urgentSweeps}:       false,
		{nil, urgentSweeps}:            false,
	} {
		if got := r.selects(holder); got != want {
			t.Errorf("%+v selects %+v: got %t, want %t", r, holder, got, want)
		}
	}
}
