package promtext

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Series is one line of a metrics page.
type Series struct {
	Name   string
	Labels map[string]string
	Value  float64
}

// Select returns the series that have the given names. A histogram's series are named with their suffix, such as
// _count. If some of their lines are malformed, it returns the others and the first error.
func Select(text []byte, names ...string) (selected []Series, firstErr error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	for line := range bytes.Lines(text) { // the parser would stop at a malformed line, and store every other metric
		name := string(line[:max(bytes.IndexAny(line, "{ "), 0)])
		if !slices.Contains(names, name) {
			continue
		}
		families, err := parser.TextToMetricFamilies(bytes.NewReader(line))
		if err != nil {
			firstErr = cmp.Or(firstErr, fmt.Errorf("metric %s: %w", name, err))
			continue
		}
		for _, m := range families[name].GetMetric() {
			s := Series{Name: name, Labels: map[string]string{}, Value: m.GetUntyped().GetValue()}
			for _, label := range m.GetLabel() {
				s.Labels[label.GetName()] = label.GetValue()
			}
			selected = append(selected, s)
		}
	}
	return selected, firstErr
}
