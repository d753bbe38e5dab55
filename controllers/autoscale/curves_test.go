package autoscale

import (
	"math"
	"testing"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/internal/testkit"
)

// wave returns a load that oscillates around mean by the fraction share.
func wave(mean, share float64, period time.Duration) loadFunc {
	return func(since time.Duration) float64 {
		return mean * (1 + share*math.Sin(2*math.Pi*since.Seconds()/period.Seconds()))
	}
}

// step returns a load that is high between from and to, and otherwise low.
func step(low, high float64, from, to time.Duration) loadFunc {
	return func(since time.Duration) float64 {
		if since >= from && since < to {
			return high
		}
		return low
	}
}

func TestConstantLoadCausesNoScaling(t *testing.T) {
	w := newTestEnv(4, constant(380e6))
	w.run(3 * time.Hour)
	if w.target != 4 || w.ups+w.downs != 0 {
		t.Errorf("%d brokers after %d steps up and %d down, want 4 and none", w.target, w.ups, w.downs)
	}
	if !w.last.Active || w.last.Reason != v1alpha1.ReasonAsExpected {
		t.Errorf("condition %v %s: %s", w.last.Active, w.last.Reason, w.last.Message)
	}
}

func TestStepLoad(t *testing.T) {
	w := newTestEnv(2, step(150e6, 750e6, 10*time.Minute, 60*time.Minute))
	w.run(10*time.Minute + 20*time.Second)
	if w.target != 2 {
		t.Errorf("%d brokers before the need has lasted for a window", w.target)
	}
	w.run(10 * time.Minute)
	if w.target != 8 {
		t.Errorf("%d brokers ten minutes after the step, want 8", w.target)
	}
	w.run(39 * time.Minute)
	if w.target != 8 || w.downs != 0 {
		t.Errorf("%d brokers at the end of the step, want 8", w.target)
	}
	w.run(29 * time.Minute)
	if w.target != 8 {
		t.Errorf("%d brokers before the load has been low for a window", w.target)
	}
	w.run(3 * time.Hour)
	if w.target != 2 || w.downs != 6 || w.ups != 6 {
		t.Errorf("%d brokers in the end, after %d steps up and %d down, want 2, 6 and 6", w.target, w.ups, w.downs)
	}
}

// An hour of 30% oscillation with a one-minute period causes at most one scale-down, at any average utilization.
func TestOscillatingLoadDoesNotFlap(t *testing.T) {
	testkit.Long(t)
	for _, n := range []int32{3, 5, 8, 10} {
		for _, load := range []float64{0.6, 0.7, 0.9, 0.99, 1.01, 1.2} {
			w := newTestEnv(n, wave(load*float64(n)*perBroker, 0.3, time.Minute))
			w.run(time.Hour)
			if w.downs > 1 {
				t.Errorf("%d brokers at %.0f %% of their target: %d steps down in an hour", n, 100*load, w.downs)
			}
			downs := w.downs
			w.run(5 * time.Hour)
			if ups := w.ups; ups > 0 && w.downs > downs {
				t.Errorf("%d brokers at %.0f %%: up %d times, and down again", n, 100*load, ups)
			}
		}
	}
}

func TestSpikeCausesNoScaling(t *testing.T) {
	w := newTestEnv(3, step(250e6, 1100e6, 20*time.Minute, 20*time.Minute+50*time.Second))
	w.run(2 * time.Hour)
	if w.ups+w.downs != 0 {
		t.Errorf("%d steps up and %d down by a spike that is shorter than the window", w.ups, w.downs)
	}
}

// While metrics are missing for 30 minutes, the replica count never falls and the condition reports the cause.
func TestMissingMetrics(t *testing.T) {
	w := newTestEnv(6, step(550e6, 100e6, 40*time.Minute, 10*time.Hour))
	w.dead = func(since time.Duration) bool { return since > 45*time.Minute && since <= 75*time.Minute }
	w.run(46 * time.Minute)
	for w.now.Sub(w.begun) < 75*time.Minute {
		w.step()
		if w.target < 6 {
			t.Fatalf("%d brokers while nothing is known", w.target)
		}
		if w.last.Active || w.last.Reason != v1alpha1.ReasonMetricsMissing {
			t.Fatalf("condition %v %s: %s", w.last.Active, w.last.Reason, w.last.Message)
		}
	}
	w.run(30 * time.Minute)
	if w.target != 6 {
		t.Errorf("%d brokers before the load is known for a window", w.target)
	}
	w.run(2 * time.Hour)
	if w.target != 2 {
		t.Errorf("%d brokers when all is known again, want 2", w.target)
	}
}

// With MaxReplicas, missing metrics cause repeated scale-ups instead.
func TestMissingMetricsWithMaxReplicas(t *testing.T) {
	w := newTestEnv(3, constant(250e6))
	w.rules.MissingMax = true
	w.dead = func(since time.Duration) bool { return since > 10*time.Minute && since <= 40*time.Minute }
	w.run(10*time.Minute + 30*time.Second)
	if w.target != 3 {
		t.Errorf("%d brokers before figures have been missing for a window", w.target)
	}
	w.run(25 * time.Minute)
	if w.target != 12 {
		t.Errorf("%d brokers, want as many as there may be", w.target)
	}
	w.run(20 * time.Minute)
	if w.target != 12 {
		t.Errorf("%d brokers before the load is known for a window", w.target)
	}
	w.run(5 * time.Hour)
	if w.target != 3 {
		t.Errorf("%d brokers in the end, want 3", w.target)
	}
}

func TestNoScaleDownDuringOperation(t *testing.T) {
	w := newTestEnv(6, constant(120e6))
	w.busy = func(since time.Duration) string {
		if since < 3*time.Hour {
			return "a roll is under way"
		}
		return ""
	}
	w.run(3*time.Hour - time.Minute)
	if w.target != 6 || w.last.Active || w.last.Reason != v1alpha1.ReasonHeld {
		t.Errorf("%d brokers, condition %v %s: %s", w.target, w.last.Active, w.last.Reason, w.last.Message)
	}
	w.run(5 * time.Minute)
	if w.target != 5 {
		t.Errorf("%d brokers after the roll, want 5", w.target)
	}
}

func TestScaleUpDuringRollout(t *testing.T) {
	w := newTestEnv(3, constant(500e6))
	w.busy = func(time.Duration) string { return "a roll is under way" }
	w.run(10 * time.Minute)
	if w.target != 5 {
		t.Errorf("%d brokers, want 5: a roll keeps nobody from helping", w.target)
	}
}

func TestReplicaLimit(t *testing.T) {
	w := newTestEnv(12, constant(3000e6))
	w.run(10 * time.Minute)
	if w.target != 12 || w.last.Active || w.last.Reason != v1alpha1.ReasonAtLimit {
		t.Errorf("%d brokers, condition %v %s: %s", w.target, w.last.Active, w.last.Reason, w.last.Message)
	}
}

// A restarted operator has lost its history, so it waits again before scaling down.
func TestOperatorRestartDelaysScaleDown(t *testing.T) {
	w := newTestEnv(6, constant(120e6))
	for range 20 {
		w.run(25 * time.Minute)
		w.memory = Memory{}
	}
	if w.target != 6 {
		t.Errorf("%d brokers although the window was never full", w.target)
	}
	// A window shorter than the cooldown does not bypass the cooldown.
	w.rules.Down.Window = time.Minute
	for range 20 {
		w.run(10 * time.Minute)
		w.memory = Memory{}
	}
	if w.target != 6 {
		t.Errorf("%d brokers although the last change may have been just before", w.target)
	}
}

func TestScaleDownIsCancelledDuringDrain(t *testing.T) {
	load := 300e6
	w := newTestEnv(5, func(time.Duration) float64 { return load })
	for w.downs == 0 {
		w.step()
	}
	load = 500e6
	w.run(2 * time.Minute)
	if w.target != 5 || len(w.brokers) != 5 {
		t.Errorf("%d of %d brokers, want 5: the load has come back while one drained", w.target, len(w.brokers))
	}
}
