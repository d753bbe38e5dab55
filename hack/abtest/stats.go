package main

import (
	"math"
	"slices"
)

// sample is one side's values of one metric, in the order in which they were measured.
type sample []float64

func (s sample) mean() float64 {
	var sum float64
	for _, x := range s {
		sum += x
	}
	return sum / float64(len(s))
}

// stddev returns the sample standard deviation, with Bessel's correction.
func (s sample) stddev() float64 {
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
	sorted := slices.Clone(s)
	slices.Sort(sorted)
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
	return welchResult{t: t, df: df, p: pValue(t, df)}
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
	n := float64(len(logs))
	mean, sd := logs.mean(), logs.stddev()
	if sd == 0 {
		r := math.Exp(mean)
		return pairedResult{ratio: r, low: r, high: r, p: zeroVarianceP(mean)}, true
	}
	se := sd / math.Sqrt(n)
	half := tQuantile(1-alpha/2, n-1) * se
	return pairedResult{
		ratio:  math.Exp(mean),
		low:    math.Exp(mean - half),
		high:   math.Exp(mean + half),
		p:      pValue(mean/se, n-1),
		spread: sd,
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
