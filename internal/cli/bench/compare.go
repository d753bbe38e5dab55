package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"felix.dev/felix/internal/text/term"
	"felix.dev/felix/internal/text/usertext"
)

type direction int8

const (
	noPreference direction = iota
	higherIsBetter
	lowerIsBetter
)

// comparedMetrics lists the rows of a comparison in order. A metric that neither side reports is omitted.
var comparedMetrics = []struct {
	key  string
	good direction
}{
	{"msgs_per_s", higherIsBetter},
	{"mb_per_s", higherIsBetter},
	{"published_per_s", higherIsBetter},
	{"p50_us", lowerIsBetter},
	{"p99_us", lowerIsBetter},
	{"p999_us", lowerIsBetter},
	{"max_us", lowerIsBetter},
	{"broker_cpu_s_per_mdeliveries", lowerIsBetter},
	{"broker.switches_per_delivery", lowerIsBetter},
	{"broker.mallocs_per_delivery", lowerIsBetter},
	{"broker_rss_idle_bytes", lowerIsBetter},
	{"broker_rss_peak_bytes", lowerIsBetter},
	{"client_cpu_s", noPreference},
	{"delivered", noPreference},
	{"dropped", lowerIsBetter},
	{"lagged", lowerIsBetter},
	{"refused", lowerIsBetter},
	{"unaccounted", lowerIsBetter},
	{"slow.msgs_per_s_per_reader", higherIsBetter},
	{"slow.healthy_rate_kept", higherIsBetter},
	{"slow.broker_rss_difference_bytes", lowerIsBetter},
	{"idle.broker_rss_bytes_per_subscription", lowerIsBetter},
}

// object is a report decoded as generic JSON.
type object = map[string]any

func readReports(name string) ([]object, error) {
	b, err := usertext.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("bench: compare: %w", err)
	}
	var out []object
	for d := json.NewDecoder(bytes.NewReader(b)); ; {
		var o object
		switch err := d.Decode(&o); {
		case errors.Is(err, io.EOF) && len(out) > 0:
			return out, nil
		case err != nil:
			return nil, fmt.Errorf("bench: compare: %s: report %d: %w", name, len(out)+1, err)
		}
		if _, ok := o["scenario"].(string); !ok {
			return nil, fmt.Errorf("bench: compare: %s: entry %d is not a felix bench report", name, len(out)+1)
		}
		out = append(out, o)
	}
}

// lookup returns the value at a dot-separated key path.
func lookup(o object, key string) (any, bool) {
	var v any = o
	for part := range strings.SplitSeq(key, ".") {
		inner, ok := v.(object)
		if !ok {
			return nil, false
		}
		if v, ok = inner[part]; !ok {
			return nil, false
		}
	}
	return v, true
}

func medianOf(reports []object, key string) (float64, bool) {
	var all []float64
	for _, o := range reports {
		v, _ := lookup(o, key)
		if f, ok := v.(float64); ok {
			all = append(all, f)
		}
	}
	if len(all) == 0 {
		return 0, false
	}
	return median(all), true
}

func median(v []float64) float64 {
	s := slices.Sorted(slices.Values(v))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// paramDifferences describes the parameters, other than the seed, that differ between two reports.
func paramDifferences(a, b object) []string {
	pa, _ := a["params"].(object)
	pb, _ := b["params"].(object)
	keys := map[string]bool{}
	for k := range pa {
		keys[k] = true
	}
	for k := range pb {
		keys[k] = true
	}
	delete(keys, "seed")
	var out []string
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		va, vb := pa[k], pb[k]
		if fmt.Sprint(va) != fmt.Sprint(vb) {
			out = append(out, fmt.Sprintf("%s: %v, %v", k, va, vb))
		}
	}
	return out
}

// compare prints the metrics of two report files side by side, with their ratio.
func compare(w io.Writer, nameA, nameB string) error {
	a, err := readReports(nameA)
	if err != nil {
		return err
	}
	b, err := readReports(nameB)
	if err != nil {
		return err
	}
	if sa, sb := a[0]["scenario"], b[0]["scenario"]; sa != sb {
		return fmt.Errorf("bench: compare: scenario %v cannot be compared with %v", sa, sb)
	}
	fmt.Fprintf(w, "A: %s (%v, %d runs)\nB: %s (%v, %d runs)\n", nameA, a[0]["version"], len(a), nameB, b[0]["version"], len(b))
	if d := paramDifferences(a[0], b[0]); len(d) > 0 {
		fmt.Fprintln(w, "parameters differ: "+strings.Join(d, "; "))
	}
	t := term.NewTable(fmt.Sprint(a[0]["scenario"]), ">A", ">B", ">B/A", "B IS")
	for _, m := range comparedMetrics {
		va, okA := medianOf(a, m.key)
		vb, okB := medianOf(b, m.key)
		if okA || okB {
			t.Row(comparisonRow(m.key, m.good, va, vb, okA, okB)...)
		}
	}
	return t.Write(w)
}

func comparisonRow(key string, good direction, a, b float64, okA, okB bool) []any {
	row := []any{key, "-", "-", "", ""}
	if okA {
		row[1] = formatNumber(a)
	}
	if okB {
		row[2] = formatNumber(b)
	}
	if !okA || !okB {
		return row
	}
	if a != 0 {
		row[3] = fmt.Sprintf("%.3f", b/a)
	}
	switch {
	case a == b || good == noPreference:
	case (b > a) == (good == higherIsBetter):
		row[4] = "better"
	default:
		row[4] = "worse"
	}
	return row
}

// formatNumber formats v with four significant digits, or in full if it is large or an integer.
func formatNumber(v float64) string {
	if v == float64(int64(v)) || v >= 1e4 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.4g", v)
}
