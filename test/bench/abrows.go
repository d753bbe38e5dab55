package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"
)

const (
	cpuKey = "broker_cpu_s_per_mdeliveries"
	// tolerance is the B/A up to which a row never fails. Two builds differ that much in their code layout alone.
	tolerance = 1.02
)

// abRow is a load that one generator applies to the brokers of both sides.
type abRow struct {
	name       string
	argv       []string // the generator's command, without the broker
	brokerFlag string
	metric     metric
	// paced is set if the load has a fixed rate. Its runs are long, so it has half as many pairs and no discarded pair.
	paced bool
}

// rows returns the fan-out loads of `make bench-compare`, fan-out to pages, and Kafka produce.
func (o *abOptions) rows() (rows []abRow) {
	s := settings{duration: 2 * time.Second, warmup: 500 * time.Millisecond, idleSubscribers: 10000}
	if o.quick {
		s.duration, s.warmup = 700*time.Millisecond, 200*time.Millisecond
	}
	for _, w := range []workload{{256, 100, 0}, {4 << 10, 100, 0}, {64 << 10, 10, 0}, {256, 1000, 10}, {256, s.quietSubscribers(), 1}} {
		timing := s.timingFor(w)
		if o.quick && w.rate > 0 {
			timing.duration, timing.warmup = 2*time.Second, time.Second
		}
		for _, c := range timing.felixFanoutCommands(w) {
			rows = append(rows, abRow{w.label() + ", " + c.name, append([]string{o.generator}, c.args...), "--broker-binary", jsonMetric(cpuKey), w.rate > 0})
		}
	}
	for _, w := range []workload{{256, 100, 0}, {256, 1000, 10}} {
		for _, t := range []struct{ name, flag string }{{"SSE", "--websocket=false"}, {"WebSocket", "--websocket"}} {
			load := []string{o.peers, "sse", t.flag, "--size", strconv.Itoa(w.size), "--fanout", strconv.Itoa(w.subscribers), "--rate", strconv.Itoa(w.rate)}
			rows = append(rows, abRow{w.label() + ", " + t.name, append(load, s.timingFlags()...), "--felix", lineMetric(cpuKey), w.rate > 0})
		}
	}
	for _, k := range []struct{ name, workload string }{{"Kafka, 64 producers", "concurrent"}, {"Kafka, 1 batching producer", "batched"}} {
		argv := append([]string{o.peers, "kafka", "--only", "^" + k.workload + "$"}, s.timingFlags()...)
		rows = append(rows, abRow{k.name, argv, "--felix", lineMetric(k.workload + "." + cpuKey), false})
	}
	return slices.DeleteFunc(rows, func(r abRow) bool { return !o.only.MatchString(r.name) })
}

func (r abRow) measure(ctx context.Context, o *abOptions, out, errOut io.Writer) (a, b sample, err error) {
	withBroker := func(s side) side { return side{s.name, slices.Concat(r.argv, []string{r.brokerFlag}, s.argv)} }
	one := *o
	one.a, one.b, one.metrics = withBroker(o.a), withBroker(o.b), []metric{r.metric}
	order := interleave
	if r.paced {
		one.pairs, order = max(2, (o.pairs+1)/2), alternate
	}
	as, bs, err := order(one.pairs, 1, one.runSide(ctx, errOut), one.printPair(out))
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", r.name, err)
	}
	return as[0], bs[0], nil
}

// compareRows measures every row, and then tests all pairs together, which detects a smaller loss that the rows share.
// It returns an error if a test shows that B uses more CPU.
func compareRows(ctx context.Context, o *abOptions, out, errOut io.Writer) error {
	rows := o.rows()
	if len(rows) == 0 {
		return &usageError{fmt.Errorf("-only %q matches no row", o.only)}
	}
	// The tests share alpha, so that equal builds fail a whole run at most that often.
	alpha := o.alpha / float64(len(rows)+1)
	var regressed []string
	report := func(name, medians string, a, b sample) error {
		r, ok := pairedTest(a, b, alpha)
		if !ok {
			return fmt.Errorf("%s: got CPU times %v and %v, want positive values", name, a, b)
		}
		note := ""
		if r.low > tolerance {
			note, regressed = "  REGRESSION", append(regressed, name)
		}
		fmt.Fprintf(out, "%-28s %19s %5d  %.3f  [%.3f, %.3f] %6.1f%%%s\n", name, medians, len(a), r.ratio, r.low, r.high, 100*r.spread, note)
		return nil
	}
	fmt.Fprintf(out, "%-28s %9s %9s %5s  %-5s  %-14s %7s\n", "broker CPU per record, us", "A", "B", "pairs", "B/A", "interval", "spread")
	var allA, allB sample
	for _, r := range rows {
		a, b, err := r.measure(ctx, o, out, errOut)
		if err != nil {
			return err
		}
		if err := report(r.name, fmt.Sprintf("%9.4g %9.4g", a.median(), b.median()), a, b); err != nil {
			return err
		}
		allA, allB = append(allA, a...), append(allB, b...)
	}
	if err := report("all rows", "", allA, allB); err != nil {
		return err
	}
	if len(regressed) > 0 {
		return fmt.Errorf("side B uses more CPU than side A, beyond the noise, in %q", regressed)
	}
	return nil
}
