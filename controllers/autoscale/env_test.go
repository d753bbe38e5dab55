package autoscale

import (
	"fmt"
	"math"
	"time"

	"felix.dev/felix/api/v1alpha1"
)

// testEnv simulates a pool of brokers and its operator on a fake clock.
type testEnv struct {
	now   time.Time
	begun time.Time
	rules Rules

	target  int32    // the target replica count
	brokers []*pod   // by ordinal
	load    loadFunc // total for all brokers, in bytes per second
	dead    func(time.Duration) bool
	busy    func(time.Duration) string

	memory      Memory
	recommended int32
	last        Decision
	ups, downs  int
	replicas    []float64 // one sample per minute
	wanted      []float64 // the replicas that the load requires, one sample per minute
}

type loadFunc func(since time.Duration) float64

type pod struct {
	made     time.Time
	egress   float64
	leaving  time.Time // when the drain completes; zero if the pod is not draining
	reported time.Time
}

// Simulated start and drain times, and reporting and polling intervals.
const (
	startTakes = 30 * time.Second
	drainTakes = 2 * time.Minute
	saysEvery  = 5 * time.Second
)

// perBroker is the target of one broker in the simulations, in bytes per second.
const perBroker = 100e6

func egressRules() Rules {
	return Rules{
		Mode: v1alpha1.AutoscalingInternal, Min: 2, Max: 12,
		Metrics: []Metric{{Type: Egress, Target: perBroker}},
		Up:      Direction{MaxStep: 1, Window: time.Minute},
		Down:    Direction{MaxStep: 1, Window: 30 * time.Minute, Cooldown: 15 * time.Minute},
	}
}

func newTestEnv(target int32, load loadFunc) *testEnv {
	begun := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	w := &testEnv{now: begun, begun: begun, rules: egressRules(), target: target, load: load}
	for range target {
		w.brokers = append(w.brokers, &pod{made: begun.Add(-time.Hour)})
	}
	return w
}

// run advances the simulation by d.
func (w *testEnv) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.step()
	}
}

func (w *testEnv) step() {
	w.now = w.now.Add(saysEvery)
	since := w.now.Sub(w.begun)
	w.scale()
	var ready []string
	serving := 0
	for _, p := range w.brokers {
		if w.now.Sub(p.made) >= startTakes {
			serving++
		}
	}
	var samples []Sample
	for i, p := range w.brokers {
		if w.now.Sub(p.made) < startTakes {
			continue
		}
		name := fmt.Sprintf("edge-%d", i)
		ready = append(ready, name)
		p.egress += w.load(since) / float64(serving) * saysEvery.Seconds()
		if w.dead == nil || !w.dead(since) {
			p.reported = w.now
		}
		if !p.reported.IsZero() {
			samples = append(samples, Sample{Pod: name, At: p.reported, Started: p.made, EgressBytes: uint64(p.egress)})
		}
	}
	busy := ""
	if len(w.brokers) != int(w.target) {
		busy = "brokers are draining"
	}
	if w.busy != nil {
		busy += w.busy(since)
	}
	w.last = Decide(Input{
		Now: w.now, Rules: w.rules, Current: w.target, Recommended: w.recommended, Ready: ready, Samples: samples, Busy: busy, Memory: w.memory,
	})
	switch {
	case w.last.Target > w.target:
		w.ups++
	case w.last.Target < w.target:
		w.downs++
	}
	w.target, w.recommended, w.memory = w.last.Target, w.last.Recommended, w.last.Memory
	if since%time.Minute == 0 {
		w.replicas = append(w.replicas, float64(w.target))
		w.wanted = append(w.wanted, math.Ceil(w.load(since)/perBroker))
	}
}

// scale adds pods immediately, and removes them one at a time once they are drained.
func (w *testEnv) scale() {
	for len(w.brokers) < int(w.target) {
		w.brokers = append(w.brokers, &pod{made: w.now})
	}
	for i, p := range w.brokers {
		if i < int(w.target) {
			p.leaving = time.Time{}
		}
	}
	if n := len(w.brokers); n > int(w.target) {
		switch last := w.brokers[n-1]; {
		case last.leaving.IsZero():
			last.leaving = w.now.Add(drainTakes)
		case !w.now.Before(last.leaving):
			w.brokers = w.brokers[:n-1]
		}
	}
}

func constant(v float64) loadFunc { return func(time.Duration) float64 { return v } }
