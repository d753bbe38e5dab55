//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// The load grows thirtyfold and falls again. The pool scales up and down without flapping, and each step has an event.
// The clients spread over the new relays, and again after a rolling restart. No subscriber misses or repeats a record.
// The pool is then scaled externally.
//
// The test is not parallel, because its peak load needs both cores of a slow host.
func TestAutoscaling(t *testing.T) {
	long(t)
	b := shared(t)
	const few, many = 50, 1500
	const perConnection = 5 // equal for all clients, because relays level their connections
	pool := b.newRelays(t, 1, func(s *felixv1.FelixBrokerSpec) { s.Autoscaling = byEgress(many) })
	seen := pool.watchScaling(t)
	run := fmt.Sprintf("autoscaling-%d", time.Now().UnixNano())
	first := pool.crowd(t, run, few, few/perConnection)
	awaitSubscriptions(t, few, first)
	l := pool.publishing(t, run)
	l.awaitAcks(t, 200, time.Minute)
	if n := seen.target(); n != 1 {
		t.Errorf("%d relays for %d subscriptions", n, few)
	}

	began := time.Now()
	const half = many/2 - few
	guests := []*load{first, pool.crowd(t, run, half, half/perConnection), pool.crowd(t, run, half, half/perConnection)}
	awaitSubscriptions(t, many-few, guests...)
	pool.targetIs(t, 3)
	pool.relaysAt(t, 3, 2*time.Minute)
	measured(fmt.Sprintf("%d -> %d subscriptions: three relays after", few, many), time.Since(began))
	measured("the new relays have their share after", pool.awaitLevel(t, many-few))
	// These subscribers connect while there are three relays, so most must move on scale-down.
	stay := pool.crowd(t, run, few, few/perConnection)
	awaitSubscriptions(t, many, append(guests, stay)...)
	pool.restartAll(t)
	measured("level after a rolling restart", pool.awaitLevel(t, many))
	always(t, 30*time.Second, "three relays are enough", func(context.Context) error {
		if n := seen.target(); n != 3 {
			return fmt.Errorf("worked to %d", n)
		}
		return nil
	})
	acked := l.awaitAcks(t, 20, time.Minute).Acked
	for _, g := range guests {
		g.caughtUp(t, acked)
	}

	began = time.Now()
	for _, g := range guests {
		g.requireIntact(t, g.finish(t))
	}
	pool.targetIs(t, 1)
	pool.relaysAt(t, 1, 3*time.Minute)
	measured(fmt.Sprintf("%d -> %d subscriptions: one relay after", many, few), time.Since(began))
	l.awaitAcks(t, 200, time.Minute)
	seen.stop()
	seen.check(t, pool)

	pool.patch(t, `{"spec":{"autoscaling":{"mode":"Off"}}}`)
	for _, n := range []int{2, 1} {
		pool.kubectlScale(t, n)
		pool.relaysAt(t, n, 2*time.Minute)
	}
	r := l.finish(t)
	for _, wrong := range r.Wrong() {
		t.Errorf("publishers: %s", wrong)
	}
	is := stay.caughtUp(t, r.Published)
	line := fmt.Sprintf("%s; those who stayed: read pause %s, %d resumed", r, is.ReadPause.Longest.Round(time.Millisecond), is.Resumed)
	t.Log(line)
	measured("autoscaling", line)
}

// awaitLevel waits until the relays have all the crowds' subscriptions, and each relay is within 20% of the mean. The
// publishers' load client has a subscription too.
func (p *relayPool) awaitLevel(t *testing.T, subscriptions int) time.Duration {
	t.Helper()
	return eventually(t, 4*time.Minute, "every relay is within 20% of the mean", func(ctx context.Context) error {
		byPod, err := p.metricByPod(ctx, "felix_subscriptions")
		if err != nil {
			return err
		}
		mean := total(byPod) / float64(len(byPod))
		for _, n := range byPod {
			if math.Abs(n-mean) > 0.2*mean || total(byPod) < float64(subscriptions) {
				return fmt.Errorf("subscriptions = %v, want at least %d in all and about %.0f each", byPod, subscriptions, mean)
			}
		}
		t.Logf("subscriptions: %v", byPod)
		return nil
	})
}

// restartAll has the operator restart every relay in turn.
func (p *relayPool) restartAll(t *testing.T) {
	t.Helper()
	before := p.podIDs(t)
	p.touch(t)
	eventually(t, 4*time.Minute, "every relay is replaced", func(context.Context) error {
		if n := p.replaced(t, before); n != len(before) {
			return fmt.Errorf("%d of %d are", n, len(before))
		}
		return nil
	})
	p.relaysAt(t, len(before), 2*time.Minute)
}

// byEgress scales on egress with short windows, so that the given number of subscriptions needs 2.6 relays.
func byEgress(subscriptions int64) *felixv1.Autoscaling {
	window := func(d time.Duration) *metav1.Duration { return &metav1.Duration{Duration: d} }
	return &felixv1.Autoscaling{
		Mode: felixv1.AutoscalingInternal, MinReplicas: new(int32(1)), MaxReplicas: 4,
		Metrics: []felixv1.AutoscalingMetric{{
			Type: "EgressBytesPerSecond", Target: *resource.NewQuantity(subscriptions*crowdPublishers*crowdRate*eventSize*10/26, resource.DecimalSI),
		}},
		ScaleUp:   felixv1.ScaleRules{StabilizationWindow: window(10 * time.Second)},
		ScaleDown: felixv1.ScaleRules{StabilizationWindow: window(20 * time.Second), Cooldown: window(10 * time.Second)},
	}
}

// eventSize is the wire size of a load client's record, including its key and framing.
const eventSize = 160

func (p *relayPool) targetIs(t *testing.T, n int32) {
	t.Helper()
	eventually(t, 4*time.Minute, fmt.Sprintf("%d relays are worked to", n), func(ctx context.Context) error {
		fb, err := p.get(ctx)
		if err == nil && fb.Status.TargetReplicas != n {
			c := meta.FindStatusCondition(fb.Status.Conditions, felixv1.ConditionAutoscalingActive)
			err = fmt.Errorf("%d are: %+v", fb.Status.TargetReplicas, c)
		}
		return err
	})
}

// kubectlScale scales through the scale subresource, as a user would.
func (p *relayPool) kubectlScale(t *testing.T, n int) {
	t.Helper()
	out, err := exec.CommandContext(suiteCtx, "kubectl", "--namespace", p.namespace, "scale", "felixbroker/"+p.name, fmt.Sprintf("--replicas=%d", n)).CombinedOutput()
	if err != nil {
		t.Fatalf("kubectl scale: %v: %s", err, out)
	}
}

// scalings is the scaling history from a FelixBroker's status.
type scalings struct {
	watching sync.WaitGroup
	stop     context.CancelFunc

	mu    sync.Mutex
	steps []scaling // guarded by mu
	err   error     // guarded by mu
}

// scaling is one change of the status.
type scaling struct {
	at              time.Time
	target, ready   int32
	reason, message string
}

// watchScaling records every change of the status.
func (p *relayPool) watchScaling(t *testing.T) *scalings {
	t.Helper()
	ctx, stop := context.WithCancel(suiteCtx)
	s := &scalings{stop: stop}
	s.watching.Go(func() {
		for ctx.Err() == nil {
			if err := s.follow(ctx, p); err != nil && ctx.Err() == nil {
				s.mu.Lock()
				s.err = err
				s.mu.Unlock()
				return
			}
		}
	})
	t.Cleanup(func() {
		stop()
		s.watching.Wait()
	})
	return s
}

// follow processes one watch until the server ends it, which it does periodically.
func (s *scalings) follow(ctx context.Context, p *relayPool) error {
	w, err := kube.Watch(ctx, &felixv1.FelixBrokerList{}, client.InNamespace(p.namespace), client.MatchingFields{"metadata.name": p.name})
	if err != nil {
		return err
	}
	defer w.Stop()
	for e := range w.ResultChan() {
		if fb, ok := e.Object.(*felixv1.FelixBroker); ok {
			s.add(fb)
		}
	}
	return nil
}

func (s *scalings) add(fb *felixv1.FelixBroker) {
	is := scaling{at: time.Now(), target: fb.Status.TargetReplicas, ready: fb.Status.ReadyReplicas}
	if c := meta.FindStatusCondition(fb.Status.Conditions, felixv1.ConditionAutoscalingActive); c != nil {
		is.reason, is.message = c.Reason, c.Message
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.steps); n > 0 {
		last := s.steps[n-1]
		if last.at = is.at; last == is {
			return
		}
	}
	s.steps = append(s.steps, is)
}

// target returns the current target number of relays.
func (s *scalings) target() int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.steps) == 0 {
		return 0
	}
	return s.steps[len(s.steps)-1].target
}

// check logs the relay counts over time, and verifies one scale-up and one scale-down with a reason for each step.
func (s *scalings) check(t *testing.T, p *relayPool) {
	t.Helper()
	s.watching.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil || len(s.steps) == 0 {
		t.Fatalf("the status was not followed: %v", s.err)
	}
	var plot, moves []string
	var directions []int32
	for i, is := range s.steps {
		plot = append(plot, fmt.Sprintf("%4.0f s  %s%s %d ready, worked to %d  %s: %s", is.at.Sub(s.steps[0].at).Seconds(),
			strings.Repeat("#", int(is.ready)), strings.Repeat(".", max(0, int(is.target-is.ready))), is.ready, is.target, is.reason, is.message))
		if i == 0 || is.target == s.steps[i-1].target {
			continue
		}
		was := s.steps[i-1].target
		move := fmt.Sprintf("scaling from %d to %d brokers: ", was, is.target)
		moves = append(moves, move)
		directions = append(directions, max(-1, min(1, is.target-was)))
		if !strings.HasPrefix(is.message, move) {
			t.Errorf("the status says of the step %q only %s: %s", move, is.reason, is.message)
		}
	}
	t.Logf("relays over time:\n%s", strings.Join(plot, "\n"))
	if want := []int32{1, -1}; !slices.Equal(slices.Compact(directions), want) {
		t.Errorf("steps %q: want one way up and one down", moves)
	}
	if !slices.ContainsFunc(s.steps, func(is scaling) bool { return strings.Contains(is.message, "clients are moving") }) {
		t.Error("AutoscalingActive never reported that clients are moving to the new relays")
	}
	measured("autoscaling, steps", strings.Join(moves, ""))
	p.requireEvents(t, moves)
}

// requireEvents verifies that each step has an event.
func (p *relayPool) requireEvents(t *testing.T, moves []string) {
	t.Helper()
	eventually(t, 30*time.Second, "an event for each step", func(ctx context.Context) error {
		fb, err := p.get(ctx)
		if err != nil {
			return err
		}
		var list eventsv1.EventList
		if err := kube.List(ctx, &list, client.InNamespace(p.namespace)); err != nil {
			return err
		}
		var notes []string
		for _, e := range list.Items {
			if e.Regarding.UID == fb.UID && (e.Reason == "ScaledUp" || e.Reason == "ScaledDown") {
				notes = append(notes, e.Note)
			}
		}
		for _, move := range moves {
			if !slices.ContainsFunc(notes, func(note string) bool { return strings.HasPrefix(note, move) }) {
				return fmt.Errorf("none begins with %q: %q", move, notes)
			}
		}
		t.Logf("events:\n%s", strings.Join(notes, "\n"))
		return nil
	})
}
