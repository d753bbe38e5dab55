//go:build scaling

package scaling

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"felix.dev/felix/internal/testkit"
)

var (
	binary  = flag.String("felix", "../../../bin/felix", "path of the felix binary")
	only    = flag.String("rows", "", "run only the rows whose name or setting matches this regular expression")
	divisor = flag.Int("divisor", 1, "divide every size by this number, to try a row quickly")
)

const (
	growth = 10
	// A row's cost is that of its cheapest round. One garbage collection of a large heap, or one sweep of a periodic
	// loop, can cost more than the repetitions of several rounds.
	defaultRounds, defaultRoundTime = 5, 600 * time.Millisecond
	// A warm-up lasts for warmUp and minRepetitions. It includes work that is done once, such as building an index.
	warmUp         = time.Second
	minRepetitions = 3
	// stepTimeout limits the growth of a setting, and the preparation and measurement of a row.
	stepTimeout = 8 * time.Minute
)

// result has a row's CPU time per repetition at each size that was measured.
type result struct {
	row

	costs []time.Duration
}

func TestScaling(t *testing.T) {
	filter, err := regexp.Compile(*only)
	testkit.Must(t, err)
	var settings []*setting
	results := map[*setting][]*result{}
	for _, r := range rows {
		if !filter.MatchString(r.name) && !filter.MatchString(r.setting.name) {
			continue
		}
		if !slices.Contains(settings, r.setting) {
			settings = append(settings, r.setting)
		}
		results[r.setting] = append(results[r.setting], &result{row: r})
	}
	if len(settings) == 0 {
		t.Fatalf("select rows with %q: got none, want at least one", *only)
	}
	var all []*result
	for _, s := range settings {
		t.Run(s.name, func(t *testing.T) { measureSetting(t, s, results[s]) })
		all = append(all, results[s]...)
	}
	report(t, all)
}

func (s *setting) sizes() (small, large int) {
	small = s.size / *divisor
	return small, growth * small
}

func measureSetting(t *testing.T, s *setting, results []*result) {
	d := deploy(t, s.brokers)
	small, large := s.sizes()
	for _, size := range []int{small, large} {
		s.grow(d.env(t, size))
		d.grownTo = size
		for _, r := range results {
			t.Run(fmt.Sprint(r.name, "/", size), func(t *testing.T) {
				r.costs = append(r.costs, r.measure(d.env(t, size)))
			})
		}
	}
}

// measure returns the brokers' CPU time per repetition.
func (r *row) measure(e *env) time.Duration {
	op := r.prepare(e)
	repeat(e, op, warmUp, r.limit)
	costs := make([]time.Duration, cmp.Or(r.rounds, defaultRounds))
	for i := range costs {
		before := e.cpuTime()
		n := repeat(e, op, cmp.Or(r.roundTime, defaultRoundTime), r.limit)
		costs[i] = (e.cpuTime() - before) / time.Duration(n)
	}
	e.t.Logf("CPU per repetition in each round: %v", costs)
	return slices.Min(costs)
}

// repeat runs op for a duration, or limit times if that is sooner and not 0. It returns the number of repetitions.
func repeat(e *env, op operation, d time.Duration, limit int) (n int) {
	end := time.Now().Add(d)
	finished := func() bool { return n == limit || !time.Now().Before(end) }
	for ; n < minRepetitions || !finished(); n++ {
		testkit.Must(e.t, op(e.ctx))
	}
	return n
}

// report prints the table, and fails the test for each ratio above its target.
func report(t *testing.T, results []*result) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "OPERATION\tBESIDE\tBROKER CPU\tAT 10 TIMES THE SIZE\tRATIO\tTARGET")
	for _, r := range results {
		small, large := r.setting.sizes()
		if len(r.costs) < 2 { // its subtest has failed
			fmt.Fprintf(w, "%s\t%d %s\tfailed\t\t\t%g\n", r.name, small, r.setting.name, r.target)
			continue
		}
		ratio := float64(r.costs[1]) / float64(r.costs[0])
		fmt.Fprintf(w, "%s\t%d %s\t%v\t%v\t%.2f\t%g\n",
			r.name, small, r.setting.name, r.costs[0].Round(time.Microsecond), r.costs[1].Round(time.Microsecond), ratio, r.target)
		if ratio > r.target {
			t.Errorf("%s: got %.2f times the CPU with %d %s as with %d, want at most %g", r.name, ratio, large, r.setting.name, small, r.target)
		}
	}
	testkit.Must(t, w.Flush())
}

// await receives a value, or fails when ctx ends.
func await[T any](ctx context.Context, c <-chan T) (v T, err error) {
	select {
	case v = <-c:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return v, err
}
