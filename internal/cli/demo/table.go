package demo

import (
	"fmt"
	"strings"
	"time"

	"felix.dev/felix/internal/text/term"
)

// Paint colours passed checks, failed checks and secondary text.
type Paint interface {
	Good(string) string
	Bad(string) string
	Dim(string) string
}

// resultTable formats the results with one column per policy, followed by any failed checks.
func resultTable(results []Result, paint Paint) string {
	columns := []string{"POLICY"}
	for _, r := range results {
		columns = append(columns, r.Policy)
	}
	t := term.NewTable(columns...)
	row := func(label string, cell func(r *Result) string) {
		cells := []any{label}
		for i := range results {
			cells = append(cells, term.Painted(cell(&results[i])))
		}
		t.Row(cells...)
	}
	row("publisher", func(r *Result) string {
		return fmt.Sprintf("%d in %s", r.Publisher.Records, term.Duration(time.Duration(r.Publisher.Took)))
	})
	row("  longest wait", func(r *Result) string { return term.Duration(time.Duration(r.Publisher.LongestWait)) })
	row("  throttled", func(r *Result) string {
		if r.Publisher.Refused == 0 {
			return "never"
		}
		return term.Plural(r.Publisher.Refused, "time")
	})
	for i := range results[0].Readers {
		row(results[0].Readers[i].Name, func(r *Result) string {
			reader := &r.Readers[i]
			text := fmt.Sprintf("%d of %d", reader.Received, reader.Expected)
			if reader.complete() {
				return paint.Good(text)
			}
			return paint.Bad(text)
		})
		row("  gaps, duplicates", func(r *Result) string { return fmt.Sprintf("%d, %d", r.Readers[i].Gaps, r.Readers[i].Repeats) })
		row("  disconnected", func(r *Result) string { return disconnectSummary(&r.Readers[i]) })
	}
	row("  resume offset", func(r *Result) string { return lastLag(r, func(l Lag) uint64 { return l.ResumeFrom }) })
	row("  first missed offset", func(r *Result) string { return lastLag(r, func(l Lag) uint64 { return l.FirstMissing }) })
	row("  read after resuming", func(r *Result) string {
		stalled := r.Readers[len(r.Readers)-1]
		return lastLag(r, func(l Lag) uint64 { return stalled.Received - l.ReadBefore })
	})
	row("  current keys", func(r *Result) string {
		if stalled := r.Readers[len(r.Readers)-1]; stalled.Keys > 0 {
			return fmt.Sprintf("%d of %d", stalled.CurrentKeys, stalled.Keys)
		}
		return "-"
	})
	row("  state while stalled", func(r *Result) string { return r.Seen.State })
	row("  lag while stalled", func(r *Result) string { return fmt.Sprint(r.Seen.LagRecords) })
	row("checks passed", func(r *Result) string {
		if broken := len(r.Broken()); broken > 0 {
			return paint.Bad(fmt.Sprintf("NO: %d of %d failed", broken, len(r.Claims)))
		}
		return paint.Good(fmt.Sprintf("yes, all %d", len(r.Claims)))
	})

	var b strings.Builder
	fmt.Fprintf(&b, "One of three subscribers stalls while %s is published under each policy.\nLag limit: %d batches or "+
		"%s. Stalled subscriber's receive window: %s.\n\n",
		term.Bytes(results[0].Publisher.Bytes), queueBatches, term.Bytes(queueBytes), term.Bytes(stalledWindow))
	b.WriteString(t.String())
	for _, r := range results {
		for _, text := range r.Broken() {
			fmt.Fprintf(&b, "%s %s: %s\n", paint.Bad("FAILED"), r.Policy, text)
		}
	}
	return b.String()
}

func disconnectSummary(r *ReaderResult) string {
	if len(r.Lagged) == 0 {
		return "no"
	}
	return fmt.Sprintf("lagged, at %d", r.Lagged[len(r.Lagged)-1].ReadBefore)
}

func lastLag(r *Result, value func(Lag) uint64) string {
	lagged := r.Readers[len(r.Readers)-1].Lagged
	if len(lagged) == 0 {
		return "-"
	}
	return fmt.Sprint(value(lagged[len(lagged)-1]))
}
