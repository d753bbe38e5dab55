package pool

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/wire"
)

func TestProbePlan(t *testing.T) {
	heard := time.Unix(1000, 0)
	for name, tt := range map[string]struct {
		usage    usage
		interval time.Duration
		jitter   float64
		want     time.Duration
	}{
		"idle":                        {usage{}, maxProbeInterval, 0, 25 * time.Second},
		"jitter":                      {usage{}, maxProbeInterval, 1, 20 * time.Second},
		"slot":                        {usage{}, maxProbeInterval, 0.01, 24750 * time.Millisecond},
		"no jitter at the minimum":    {usage{}, minProbeInterval, 1, minProbeInterval},
		"just published":              {usage{lastPublish: heard}, maxProbeInterval, 0, minProbeInterval},
		"published a while ago":       {usage{lastPublish: heard.Add(-5 * time.Second)}, maxProbeInterval, 0, 5 * time.Second},
		"records have stopped":        {usage{records: pauseDetector{last: heard}}, maxProbeInterval, 0, 2 * silenceInterval},
		"a long pause ends in a slot": {usage{records: pauseDetector{last: heard, usual: 4 * time.Second}}, maxProbeInterval, 0, 8 * time.Second},
		"the pause has had a probe":   {usage{records: pauseDetector{last: heard.Add(-time.Hour)}}, maxProbeInterval, 0, 25 * time.Second},
	} {
		plan := probePlan{heard: heard, lastProbe: heard.Add(-time.Minute), jitter: tt.jitter}
		if got := plan.next(&tt.usage, tt.interval, 0).Sub(heard); got != tt.want {
			t.Errorf("%s: probe after %v, want %v", name, got, tt.want)
		}
	}
}

func TestIrregularRecordsRarelyCauseProbesAtABusyBroker(t *testing.T) {
	const records = 10_000
	for _, mean := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second} {
		var w pauseDetector
		rng, now, probes := rand.New(rand.NewPCG(1, 1)), time.Unix(1000, 0), 0
		for range records {
			w.record(now, maxProbeInterval)
			if now = now.Add(time.Duration(rng.ExpFloat64() * float64(mean))); now.After(w.probeAt(minProbeInterval)) {
				probes++
			}
		}
		if probes > records*3/100 {
			t.Errorf("mean pause %v: %d probes for %d records", mean, probes, records)
		}
		for range 1000 { // 10 s of steady records
			now = now.Add(10 * time.Millisecond)
			w.record(now, maxProbeInterval)
		}
		if wait := w.probeAt(0).Sub(now); wait > 3*silenceInterval {
			t.Errorf("mean pause %v: after steady records, the probe follows a pause of %v", mean, wait)
		}
	}
}

func TestLatestProbeIntervalApplies(t *testing.T) {
	var cn Conn
	cn.SetProbeInterval(&wire.ProbeInterval{IntervalMS: 5000}, 7)
	cn.SetProbeInterval(&wire.ProbeInterval{IntervalMS: 10_000}, 3)
	if got := cn.ProbeInterval(); got != 5*time.Second {
		t.Errorf("got %v after a reordered message", got)
	}
	cn.SetProbeInterval(&wire.ProbeInterval{IntervalMS: 3_600_000}, 11)
	if got := cn.ProbeInterval(); got != maxProbeInterval {
		t.Errorf("got %v, want the limit", got)
	}
}

func TestSuspensionCausesProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		suspendedAt := time.Now().Add(11 * time.Second)
		w := &suspendWatch{wallClock: func() time.Time {
			if time.Now().After(suspendedAt) {
				return time.Now().Add(time.Hour)
			}
			return time.Now()
		}}
		var cn Conn
		defer w.watch(&cn)()
		wake := make(chan struct{}, 1)
		cn.activity.sleep(&usage{}, time.Now().Add(maxProbeInterval), 0, wake)
		<-wake
		if late := time.Since(suspendedAt); late < 0 || late > suspendCheckInterval {
			t.Errorf("the monitor woke %v after the suspension", late)
		}
		u, plan := cn.activity.snapshot(), probePlan{heard: suspendedAt}
		if at := plan.next(&u, maxProbeInterval, 0); at.After(time.Now()) {
			t.Errorf("the probe is due in %v", time.Until(at))
		}
	})
}
