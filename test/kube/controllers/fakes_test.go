//go:build controllers

package controllers

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/controllers/fleet/fleettest"
)

// processes runs the simulated brokers in the simulated pods.
type processes struct {
	*testEnv
	mu      sync.Mutex
	volumes map[string]string // each pod's most recent volume
}

// brokersOf returns the cluster that a pod belongs to.
func (p *processes) brokersOf(pod string) (*fleettest.Sim, string) {
	name := pod[:strings.LastIndexByte(pod, '-')]
	return p.world.Sim(types.NamespacedName{Namespace: p.namespace, Name: name}), name
}

// Start starts a broker with its pod's configuration and volume.
func (p *processes) Start(pod, volume string) {
	sim, name := p.brokersOf(pod)
	var config corev1.ConfigMap
	if err := p.client.Get(background(), types.NamespacedName{Namespace: p.namespace, Name: name + "-config"}, &config); err == nil {
		relays := strings.Contains(config.Data["felix.yaml"], "relay:")
		sim.SetFounding(relays || strings.Contains(config.Data["felix.yaml"], "founder:"))
	}
	p.mu.Lock()
	last, before := p.volumes[pod]
	p.volumes[pod] = volume
	p.mu.Unlock()
	if before && last != volume {
		sim.Wipe(pod)
	}
	sim.Start(pod)
}

// Stop stops a broker.
func (p *processes) Stop(pod string) {
	sim, _ := p.brokersOf(pod)
	sim.Stop(pod)
	p.mu.Lock()
	forgets := p.volumes[pod] == ""
	p.mu.Unlock()
	if forgets {
		sim.Wipe(pod)
	}
}

// Ready reports whether the broker is up and in sync.
func (p *processes) Ready(pod string) bool {
	sim, _ := p.brokersOf(pod)
	if !p.frozen.Load() {
		sim.Step()
	}
	status := sim.Peek()
	for _, b := range status.Brokers {
		if b.Node == pod {
			return b.Up && (b.InSync || status.Replicas == 0) // relays replicate nothing
		}
	}
	return false
}

// writeRecorder records the operator's writes to the API server and injects faults.
type writeRecorder struct {
	mu    sync.Mutex
	calls []string
	down  bool              // all requests fail
	crash func(call string) // called after each mutating call
}

var errDown = errors.New("the API server cannot be reached")

// transport records the mutating requests that pass through it.
func (w *writeRecorder) transport(next http.RoundTripper) http.RoundTripper {
	return roundTrip(func(r *http.Request) (*http.Response, error) {
		w.mu.Lock()
		down := w.down
		if r.Method != http.MethodGet {
			w.calls = append(w.calls, r.Method+" "+r.URL.Path)
		}
		w.mu.Unlock()
		if down {
			return nil, errDown
		}
		answer, err := next.RoundTrip(r)
		if r.Method != http.MethodGet {
			w.after(r.Method + " " + r.URL.Path)
		}
		return answer, err
	})
}

// after is called after each change to the API server or a broker.
func (w *writeRecorder) after(call string) {
	w.mu.Lock()
	crash := w.crash
	w.mu.Unlock()
	if crash != nil {
		crash(call)
	}
}

// setCrashHook sets the function that is called after each change. It may be nil.
func (w *writeRecorder) setCrashHook(crash func(call string)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.crash = crash
}

// setDown makes all requests fail or succeed again.
func (w *writeRecorder) setDown(down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down = down
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// take returns the writes since the previous call.
func (w *writeRecorder) take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	calls := w.calls
	w.calls = nil
	return calls
}

// clock is the host's clock plus an offset.
type clock struct {
	mu    sync.Mutex
	ahead time.Duration
}

// Now returns the clock's time.
func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.ahead)
}

// Since returns the time elapsed since t.
func (c *clock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// advance moves the clock forward.
func (c *clock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += d
}
