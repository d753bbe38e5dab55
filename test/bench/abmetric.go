package main

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// metric extracts one number from a run's output or CPU time.
type metric struct {
	name    string
	extract func(out []byte, cpu time.Duration) (float64, error)
}

func cpuMetric() metric {
	return metric{"cpu_s", func(_ []byte, cpu time.Duration) (float64, error) { return cpu.Seconds(), nil }}
}

func regexpMetric(expr string) (metric, error) {
	re, err := regexp.Compile(expr)
	if err != nil {
		return metric{}, fmt.Errorf("metric %q: %w", expr, err)
	}
	if re.NumSubexp() != 1 {
		return metric{}, fmt.Errorf("metric %q: want exactly one group, have %d", expr, re.NumSubexp())
	}
	return metric{expr, func(out []byte, _ time.Duration) (float64, error) {
		m := re.FindSubmatch(out)
		if m == nil {
			return 0, fmt.Errorf("metric %q: no match in %q", expr, out)
		}
		return strconv.ParseFloat(string(m[1]), 64)
	}}, nil
}

// jsonMetric reads a key of the last JSON object that the run printed. Dots in key select nested objects.
func jsonMetric(key string) metric {
	return keyMetric(key, func(out []byte) (metrics, error) {
		report, _, err := parseReport(out)
		return report, err
	})
}

// lineMetric reads a key of the name=value pairs that a reference program printed.
func lineMetric(key string) metric { return keyMetric(key, parseLine) }

func keyMetric(key string, parse func([]byte) (metrics, error)) metric {
	return metric{key, func(out []byte, _ time.Duration) (float64, error) {
		report, err := parse(out)
		if err != nil {
			return 0, fmt.Errorf("metric %q: %w", key, err)
		}
		number, ok := report[key]
		if !ok {
			return 0, fmt.Errorf("metric %q: the output has no such number", key)
		}
		return number, nil
	}}
}
