package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"felix.dev/felix/internal/testkit"
)

// series maps each `name{label="value"}` of one scrape to its value, or for a histogram to its count.
type series map[string]float64

func (n *node) scrape() series {
	n.t.Helper()
	families, err := n.reg.Gather()
	if err != nil {
		n.t.Fatal(err)
	}
	out := series{}
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "felix_") {
			continue
		}
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetName()+`="`+l.GetValue()+`"`)
			}
			key := f.GetName()
			if labels != nil {
				key += "{" + strings.Join(labels, ",") + "}"
			}
			out[key] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	if n.note != nil {
		n.note(out)
	}
	return out
}

// nameOf returns a series name without its labels.
func nameOf(s string) string {
	name, _, _ := strings.Cut(s, "{")
	return name
}

// since returns the increase of a series since the broker started.
func (n *node) since(s string) float64 { return n.scrape()[s] - n.fresh[s] }

// want waits until series have grown by the given amounts since the broker started.
// A response can reach the client before the broker has counted it.
func (n *node) want(grown series) {
	n.t.Helper()
	testkit.Retry(n.t, "the metrics match", 4*time.Millisecond, func(context.Context) error {
		now := n.scrape()
		var wrong []error
		for _, s := range slices.Sorted(maps.Keys(grown)) {
			if got := now[s] - n.fresh[s]; got != grown[s] {
				wrong = append(wrong, fmt.Errorf("%s grew by %v, want %v", s, got, grown[s]))
			}
		}
		return errors.Join(wrong...)
	})
}
