package autoscale

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// For any metrics, the replica count stays within its limits and changes one step at a time. It never falls while an
// operation is in progress or the load is unknown. The message changes only with a decision.
func TestRandomLoads(t *testing.T) {
	for seed := range testkit.Cases[uint64](3, 16) {
		rng := rand.New(rand.NewPCG(seed, 41))
		load, until, dead, busy := 300e6, time.Duration(0), false, ""
		next := func(since time.Duration) {
			if since < until {
				return
			}
			until = since + time.Duration(rng.IntN(40*60))*time.Second
			load, dead, busy = rng.Float64()*1500e6, rng.IntN(4) == 0, ""
			if rng.IntN(4) == 0 {
				busy = "a roll is under way"
			}
		}
		w := newTestEnv(4, func(since time.Duration) float64 { next(since); return load })
		w.dead = func(time.Duration) bool { return dead }
		w.busy = func(time.Duration) string { return busy }
		w.rules.Up.MaxStep = 1 + rng.Int32N(3)
		w.rules.Down = Direction{MaxStep: 1 + rng.Int32N(2), Window: time.Duration(rng.IntN(30)) * time.Minute, Cooldown: time.Duration(rng.IntN(20)) * time.Minute}
		var changed time.Time
		var was Decision
		for w.now.Sub(w.begun) < 5*time.Hour {
			before := w.target
			if rng.IntN(2000) == 0 {
				w.memory, changed, was = Memory{}, w.now, Decision{}
			}
			w.step()
			delta := w.target - before
			switch {
			case w.target < w.rules.Min || w.target > w.rules.Max:
				t.Fatalf("seed %d: %d brokers", seed, w.target)
			case delta > w.rules.Up.MaxStep || -delta > w.rules.Down.MaxStep:
				t.Fatalf("seed %d: from %d to %d at once", seed, before, w.target)
			case delta < 0 && busy != "":
				t.Fatalf("seed %d: fewer brokers during a roll", seed)
			case delta < 0 && !changed.IsZero() && w.now.Sub(changed) < w.rules.Down.Cooldown:
				t.Fatalf("seed %d: fewer brokers %s after the last change", seed, w.now.Sub(changed))
			case (delta != 0) != (w.last.Change != ""):
				t.Fatalf("seed %d: from %d to %d, and told: %q", seed, before, w.target, w.last.Change)
			case w.last.Recommended < w.rules.Min || w.last.Recommended > w.rules.Max:
				t.Fatalf("seed %d: %d brokers recommended", seed, w.last.Recommended)
			case w.last.Message == "" || w.last.Reason == "":
				t.Fatalf("seed %d: nothing is said", seed)
			case delta == 0 && w.last.Reason == was.Reason && w.last.Reason == v1alpha1.ReasonAsExpected && was.Target == w.target && w.last.Message != was.Message:
				t.Fatalf("seed %d: %q became %q although nothing was decided", seed, was.Message, w.last.Message)
			}
			if delta != 0 {
				changed = w.now
			}
			was = w.last
		}
	}
}

// ready returns n brokers that have each reported the given load twice.
func ready(n int, per load, rules Rules) (Input, func(time.Duration) Decision) {
	begun := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	in := Input{Now: begun, Rules: rules, Current: int32(n)}
	for i := range n {
		in.Ready = append(in.Ready, fmt.Sprintf("core-%d", i))
	}
	return in, func(d time.Duration) Decision {
		var out Decision
		for end := in.Now.Add(d); in.Now.Before(end); {
			in.Now = in.Now.Add(saysEvery)
			s := in.Now.Sub(begun).Seconds()
			in.Samples = nil
			for _, pod := range in.Ready {
				in.Samples = append(in.Samples, Sample{
					Pod: pod, At: in.Now, Started: begun,
					IngressBytes: uint64(per.ingress * s), EgressBytes: uint64(per.egress * s), CPUSeconds: per.cpu * s,
					Connections: int(per.connections), QueueFill: per.queue, StorageUsed: per.storage,
				})
			}
			out = Decide(in)
			in.Memory = out.Memory
		}
		return out
	}
}

func TestEachMetric(t *testing.T) {
	for metric, c := range map[string]struct {
		target float64
		per    load // for each of three brokers, 50% above the target
	}{
		Ingress:     {100, load{ingress: 150}},
		Egress:      {100, load{egress: 150}},
		Connections: {500, load{connections: 750}},
		QueueFill:   {0.5, load{queue: 0.75}},
		StorageUsed: {0.5, load{storage: 0.75}},
		CPU:         {0.6, load{cpu: 1.8}},
	} {
		rules := Rules{
			Mode: v1alpha1.AutoscalingInternal, Min: 1, Max: 9, CPURequest: 2, Up: Direction{MaxStep: 9, Window: time.Minute},
			Metrics: []Metric{{Type: metric, Target: c.target}, {Type: Connections, Target: 1e6}},
			Down:    Direction{MaxStep: 1, Window: time.Hour},
		}
		if metric == Connections {
			rules.Metrics = rules.Metrics[:1]
		}
		_, pass := ready(3, c.per, rules)
		d := pass(2 * time.Minute)
		if d.Recommended != 5 || d.Target != 5 {
			t.Errorf("%s: %d brokers recommended and %d the target, want 5 (%s)", metric, d.Recommended, d.Target, d.Message)
		}
		if !strings.Contains(d.Change, metric) || !strings.Contains(d.Message, metric) {
			t.Errorf("%s: told %q and %q", metric, d.Change, d.Message)
		}
		rules.Mode = v1alpha1.AutoscalingRecommend
		_, pass = ready(3, c.per, rules)
		if d = pass(3 * time.Minute); d.Recommended != 5 || d.Target != 3 || d.Change != "" || !d.Active {
			t.Errorf("%s: %d brokers recommended, and %d made of 3 (%s)", metric, d.Recommended, d.Target, d.Message)
		}
	}
}

// An operator restart discards the Memory. Only a scale-down then waits for a cooldown, even if both directions have
// the same rules.
func TestCooldownAfterRestart(t *testing.T) {
	rules := egressRules()
	rules.Up = Direction{MaxStep: 1, Window: time.Minute, Cooldown: 10 * time.Minute}
	rules.Down = rules.Up

	_, pass := ready(3, load{egress: 2 * perBroker}, rules)
	var d Decision
	for waited := time.Duration(0); waited < 2*time.Minute && d.Change == ""; waited += saysEvery {
		d = pass(saysEvery)
	}
	if d.Target != 4 {
		t.Errorf("high load: target %d, want 4 (%s)", d.Target, d.Message)
	}
	if d = pass(2 * time.Minute); d.Reason != v1alpha1.ReasonCooldown {
		t.Errorf("second scale-up: reason %s, want Cooldown (%s)", d.Reason, d.Message)
	}

	_, pass = ready(3, load{egress: perBroker / 10}, rules)
	if d = pass(2 * time.Minute); d.Target != 3 || d.Reason != v1alpha1.ReasonCooldown {
		t.Errorf("low load: target %d and reason %s, want 3 and Cooldown (%s)", d.Target, d.Reason, d.Message)
	}
}

func TestCPUMetricRequiresRequest(t *testing.T) {
	rules := egressRules()
	rules.Metrics = append(rules.Metrics, Metric{Type: CPU, Target: 0.5})
	_, pass := ready(3, load{}, rules)
	d := pass(2 * time.Hour)
	if d.Target != 3 || d.Active || d.Reason != v1alpha1.ReasonMetricsMissing || !strings.Contains(d.Message, "spec.resources") {
		t.Errorf("%d brokers, %s: %s", d.Target, d.Reason, d.Message)
	}
}

// One broker without metrics keeps the replica count unchanged, and the message names it.
func TestBrokerWithoutMetricsPreventsScaling(t *testing.T) {
	in, pass := ready(4, load{}, egressRules())
	pass(time.Minute)
	in.Memory = pass(time.Minute).Memory
	var d Decision
	for range 12 * 60 {
		in.Now = in.Now.Add(saysEvery)
		in.Samples = nil
		for _, pod := range in.Ready[:3] {
			in.Samples = append(in.Samples, Sample{Pod: pod, At: in.Now})
		}
		d = Decide(in)
		in.Memory = d.Memory
	}
	if d.Target != 4 || d.Reason != v1alpha1.ReasonMetricsMissing || !strings.Contains(d.Message, "core-3") || strings.Contains(d.Message, "core-1") {
		t.Errorf("%d brokers, %s: %s", d.Target, d.Reason, d.Message)
	}
}

func TestLimitsApplyImmediately(t *testing.T) {
	for _, c := range []struct{ current, lowest, highest, want int32 }{{1, 3, 9, 3}, {12, 3, 9, 9}, {5, 3, 9, 5}} {
		rules := egressRules()
		rules.Min, rules.Max = c.lowest, c.highest
		d := Decide(Input{Now: time.Unix(1e9, 0), Rules: rules, Current: c.current})
		if d.Target != c.want {
			t.Errorf("from %d, between %d and %d: to %d", c.current, c.lowest, c.highest, d.Target)
		}
	}
}

func TestCooldownIsReported(t *testing.T) {
	rules := egressRules()
	rules.Down.Window = time.Minute
	_, pass := ready(4, load{}, rules)
	d := pass(5 * time.Minute)
	if d.Target != 4 || d.Recommended != 2 || d.Active || d.Reason != v1alpha1.ReasonCooldown {
		t.Errorf("%d brokers, %d recommended, %s: %s", d.Target, d.Recommended, d.Reason, d.Message)
	}
	if next := pass(5 * time.Minute); next.Message != d.Message {
		t.Errorf("%q became %q", d.Message, next.Message)
	}
}
