package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
)

// samples returns the value of v in each round of a group, and the errors of the runs that did not produce it.
func samples(results []result, group string, v metricRef) (all sample, failed []string) {
	for _, r := range results {
		if r.Group != group || r.Command != v.command {
			continue
		}
		f, ok := r.Metrics[v.key]
		switch {
		case r.Error != "":
			failed = append(failed, r.Error)
		case !ok:
			failed = append(failed, "no "+v.key)
		case v.invert && f == 0:
			failed = append(failed, v.key+" is 0")
		case v.invert:
			all = append(all, 1e6/f)
		default:
			all = append(all, f)
		}
	}
	return all, failed
}

type row struct {
	cell
	product, reference float64 // medians over the rounds
	outcome            float64 // the value compared with the threshold: the ratio, or product if there is no reference
	low, high          float64 // range of outcome over the individual rounds
	rounds             int
	// verdict is "met", "missed", "told" (report only), or the reason why there is no result.
	verdict string
	missing bool // whether Felix's or the reference's result is absent
	failed  bool // whether a Felix run failed or the result is outside its threshold
}

func evaluateCell(c cell, results []result) row {
	r := row{cell: c}
	product, failed := samples(results, c.group, c.product)
	if len(failed) > 0 {
		r.verdict, r.failed = "FAILED: "+failed[0], true
		return r
	}
	if len(product) == 0 {
		r.verdict, r.missing = "not run", true
		return r
	}
	r.product = product.median()
	r.outcome, r.low, r.high = r.product, slices.Min(product), slices.Max(product)
	if c.reference != nil {
		reference, failed := samples(results, c.group, *c.reference)
		if len(reference) == 0 {
			r.missing = true
			if r.verdict = "no reference"; len(failed) > 0 {
				r.verdict = "reference failed: " + failed[0]
			}
			return r
		}
		r.reference = reference.median()
		r.outcome = r.product / r.reference
		r.low, r.high = ratioRange(product, reference)
	}
	if r.verdict = "met"; c.relation == reportOnly {
		r.verdict = "told"
	}
	if c.relation == atLeast && r.outcome < c.limit || c.relation == atMost && r.outcome > c.limit ||
		c.relation == alwaysAtMost && r.high > c.limit {
		r.verdict, r.failed = "missed", true
	}
	return r
}

// ratioRange returns the lowest and highest per-round ratio of a to b, over the rounds that both have.
func ratioRange(a, b []float64) (low, high float64) {
	low, high = math.Inf(1), math.Inf(-1)
	for i := range min(len(a), len(b)) {
		low, high = min(low, a[i]/b[i]), max(high, a[i]/b[i])
	}
	return low, high
}

type header struct {
	date, version, host string
	rounds              int
	duration            string
}

func writeTable(w io.Writer, h header, rows []row) {
	fmt.Fprintf(w, "%s, felix %s, %s. Medians of %d interleaved runs of %s; in brackets the rounds' lowest and highest.\n\n",
		h.date, h.version, h.host, h.rounds, h.duration)
	fmt.Fprintln(w, "| Case | Felix | Reference | Ratio | Note |")
	fmt.Fprintln(w, "| --- | --- | --- | --- | --- |")
	for _, r := range rows {
		fmt.Fprintf(w, "| %s |\n", strings.Join([]string{
			r.name, r.productText(), r.referenceText(), r.ratioText(), r.noteText(h.rounds),
		}, " | "))
	}
}

func (r *row) measured() bool {
	return r.verdict == "met" || r.verdict == "missed" || r.verdict == "told"
}

func (r *row) productText() string {
	if !r.measured() {
		return "–"
	}
	s := formatQuantity(r.product, r.unit)
	if r.cell.reference == nil {
		s += fmt.Sprintf(" [%s … %s]", formatQuantity(r.low, r.unit), formatQuantity(r.high, r.unit))
	}
	return s
}

func (r *row) referenceText() string {
	switch {
	case r.cell.reference == nil:
		return "–"
	case !r.measured():
		return r.cell.reference.command
	}
	return r.cell.reference.command + ": " + formatQuantity(r.reference, r.unit)
}

func (r *row) ratioText() string {
	if r.cell.reference == nil || !r.measured() {
		return "–"
	}
	return fmt.Sprintf("%s [%s … %s]", formatQuantity(r.outcome, ""), formatQuantity(r.low, ""), formatQuantity(r.high, ""))
}

// noteText returns the reason why a row has no figures, or its number of runs if other rows have more.
func (r *row) noteText(rounds int) string {
	if r.measured() && r.rounds > 0 && r.rounds < rounds {
		return fmt.Sprintf("runs: %d", r.rounds)
	}
	if r.measured() {
		return "–"
	}
	return strings.ReplaceAll(r.verdict, "|", "/")
}

// checkThresholds returns an error that lists the failed rows, or nil if there are none.
func checkThresholds(rows []row) error {
	var errs []error
	for _, r := range rows {
		switch {
		case r.failed && r.measured():
			errs = append(errs, fmt.Errorf("%s: expected %s", r.name, r.thresholdText()))
		case r.failed:
			errs = append(errs, fmt.Errorf("%s: %s", r.name, r.verdict))
		}
	}
	return errors.Join(errs...)
}

func (r *row) thresholdText() string {
	sign := "≥"
	if r.relation.lowerIsBetter() {
		sign = "≤"
	}
	if r.cell.reference == nil {
		return sign + " " + formatQuantity(r.limit, r.unit)
	}
	return fmt.Sprintf("%s %.3g×", sign, r.limit)
}

// formatQuantity formats v with about three significant digits and a readable unit.
func formatQuantity(v float64, unit string) string {
	switch unit {
	case "bytes":
		if math.Abs(v) < 1<<20 {
			return fmt.Sprintf("%.1f KiB", v/1024)
		}
		return fmt.Sprintf("%.1f MiB", v/(1<<20))
	case "us":
		return fmt.Sprintf("%.0f µs", v)
	}
	var s string
	switch a := math.Abs(v); {
	case a >= 1e6:
		s = fmt.Sprintf("%.2fM", v/1e6)
	case a >= 1e4:
		s = fmt.Sprintf("%.0fk", v/1e3)
	case a >= 100:
		s = fmt.Sprintf("%.0f", v)
	default:
		s = fmt.Sprintf("%.3g", v)
	}
	switch unit {
	case "":
		return s
	case "1/s":
		return s + "/s"
	}
	return s + " " + unit
}
