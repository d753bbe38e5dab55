package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"
)

// side is one of the two commands.
type side struct {
	name string
	argv []string
}

// newSide splits the command at white space and appends the arguments that both sides share.
func newSide(name, command string, shared []string) (side, error) {
	argv := append(strings.Fields(command), shared...)
	if len(argv) == 0 {
		return side{}, fmt.Errorf("side %s: no command", name)
	}
	return side{name: name, argv: argv}, nil
}

// measure runs the command once and returns one value per metric. The command's standard error is streamed to errOut.
func (s side) measure(ctx context.Context, timeout time.Duration, metrics []metric, errOut io.Writer) ([]float64, error) {
	out, cpu, err := execute(ctx, timeout, s.argv, nil, errOut)
	if err != nil {
		return nil, fmt.Errorf("side %s: %s: %w\n%s", s.name, strings.Join(s.argv, " "), err, out)
	}
	values := make([]float64, len(metrics))
	for i, m := range metrics {
		v, err := m.extract(out, cpu)
		if err != nil {
			return nil, fmt.Errorf("side %s: %w", s.name, err)
		}
		values[i] = v
	}
	return values, nil
}

// interleave is like alternate, but first discards one warm-up run of each side.
func interleave(n int, metrics int, run func(second bool) ([]float64, error), onPair func(pair int, a, b []float64)) (a, b []sample, err error) {
	for _, second := range []bool{false, true} {
		if _, err := run(second); err != nil {
			return nil, nil, err
		}
	}
	return alternate(n, metrics, run, onPair)
}

// alternate runs both sides n times, in the order A B, B A, A B and so on. It returns one sample per metric and side.
func alternate(n int, metrics int, run func(second bool) ([]float64, error), onPair func(pair int, a, b []float64)) (a, b []sample, err error) {
	a, b = make([]sample, metrics), make([]sample, metrics)
	for pair := range n {
		var values [2][]float64
		for _, i := range inRoundOrder(pair, 0, 1) {
			if values[i], err = run(i == 1); err != nil {
				return nil, nil, err
			}
		}
		for m := range metrics {
			a[m] = append(a[m], values[0][m])
			b[m] = append(b[m], values[1][m])
		}
		onPair(pair, values[0], values[1])
	}
	return a, b, nil
}
