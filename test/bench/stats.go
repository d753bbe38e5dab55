package main

import (
	"math"
	"slices"

	"golang.org/x/perf/benchmath"
)

// sample is one side's values of one metric, in the order in which they were measured.
type sample []float64

// sorted returns a copy of s for package benchmath, which sorts its input.
func (s sample) sorted() *benchmath.Sample {
	return benchmath.NewSample(slices.Clone(s), &benchmath.DefaultThresholds)
}

func (s sample) mean() float64 {
	var sum float64
	for _, x := range s {
		sum += x
	}
	return sum / float64(len(s))
}

// stddev returns the sample standard deviation, with Bessel's correction.
func (s sample) stddev() float64 {
	if slices.Min(s) == slices.Max(s) {
		return 0 // the mean of equal values can have a rounding error
	}
	m := s.mean()
	var sum float64
	for _, x := range s {
		sum += (x - m) * (x - m)
	}
	return math.Sqrt(sum / float64(len(s)-1))
}

// cv returns the coefficient of variation, or 0 if the mean is 0.
func (s sample) cv() float64 {
	m := s.mean()
	if m == 0 {
		return 0
	}
	return s.stddev() / math.Abs(m)
}

func (s sample) median() float64 {
	sorted := s.sorted().Values
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// welchResult is the result of a two-sided Welch's t-test, which allows unequal variances.
type welchResult struct {
	t, df, p float64
}

func welchTest(a, b sample) welchResult {
	na, nb := float64(len(a)), float64(len(b))
	va, vb := a.stddev()*a.stddev()/na, b.stddev()*b.stddev()/nb
	diff := b.mean() - a.mean()
	if va+vb == 0 {
		return welchResult{t: zeroVarianceT(diff), df: na + nb - 2, p: zeroVarianceP(diff)}
	}
	t := diff / math.Sqrt(va+vb)
	df := (va + vb) * (va + vb) / (va*va/(na-1) + vb*vb/(nb-1))
	if math.IsNaN(t) {
		return welchResult{t: t, df: df, p: 1}
	}
	return welchResult{t: t, df: df, p: benchmath.AssumeNormal.Compare(a.sorted(), b.sorted()).P}
}

// pairedResult is the result of a paired t-test on the log ratios b/a of adjacent runs. low and high are the confidence
// interval of ratio, and spread is the standard deviation of the log ratios.
type pairedResult struct {
	ratio, low, high float64
	p, spread        float64
}

// pairedTest runs a paired t-test on the log ratios b/a. It returns false if any value is not positive, such as a drop
// count of 0, because such a value has no logarithm.
func pairedTest(a, b sample, alpha float64) (pairedResult, bool) {
	logs := make(sample, len(a))
	for i := range a {
		if a[i] <= 0 || b[i] <= 0 {
			return pairedResult{}, false
		}
		logs[i] = math.Log(b[i] / a[i])
	}
	mean := benchmath.AssumeNormal.Summary(logs.sorted(), 1-alpha)
	return pairedResult{
		ratio:  math.Exp(mean.Center),
		low:    math.Exp(mean.Lo),
		high:   math.Exp(mean.Hi),
		p:      welchTest(make(sample, len(logs)), logs).p, // against constant zeros, Welch's test is the one-sample test
		spread: logs.stddev(),
	}, true
}

// runsNeeded returns the number of runs per side needed to detect a 2% difference at 5% significance with 80% power.
// For Welch's test, arms is 2 and cv is one side's coefficient of variation. For the paired test, arms is 1 and cv is
// pairedResult.spread.
func runsNeeded(cv float64, arms int) int {
	const effect, zAlpha, zPower = 0.02, 1.96, 0.84
	root := (zAlpha + zPower) * cv / effect
	return max(2, int(math.Ceil(float64(arms)*root*root)))
}

// zeroVarianceT and zeroVarianceP return t and p for samples with zero variance, where a t-test would divide by zero.
func zeroVarianceT(diff float64) float64 {
	if diff == 0 {
		return 0
	}
	return math.Inf(int(math.Copysign(1, diff)))
}

func zeroVarianceP(diff float64) float64 {
	if diff == 0 {
		return 1
	}
	return 0
}
