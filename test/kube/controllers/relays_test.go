//go:build controllers

package controllers

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// pool returns a relay pool whose upstream is fx.
func (l *testEnv) pool(n int32, change ...func(*v1alpha1.FelixBroker)) *v1alpha1.FelixBroker {
	return l.newBroker(append([]func(*v1alpha1.FelixBroker){func(b *v1alpha1.FelixBroker) {
		b.Name, b.Spec.Storage, b.Spec.Replicas = "edge", nil, &n
		b.Spec.Upstream = &v1alpha1.Upstream{BrokerRef: &v1alpha1.BrokerReference{Name: "fx"}}
	}}, change...)...)
}

// relaysAt waits until the pool has converged at n relays.
func (l *testEnv) relaysAt(b *v1alpha1.FelixBroker, n int32) {
	l.Helper()
	l.until(b, "Ready=True/Serving", "Healthy=True")
	l.eventually(fmt.Sprintf("%d relays", n), func() error {
		if is := l.read(b); is.Status.ReadyReplicas != n || is.Status.Replicas != n || is.Status.TargetReplicas != n {
			return fmt.Errorf("%d pods, %d ready, worked to %d", is.Status.Replicas, is.Status.ReadyReplicas, is.Status.TargetReplicas)
		}
		return want(l.read(b).Status.Conditions, "Progressing=False/Complete")
	})
}

func TestRelayPoolLifecycle(t *testing.T) {
	l := newTestEnv(t)
	pool := l.create(l.pool(2))
	l.until(pool, "Ready=False/BrokerNotFound")
	core := l.create(l.newBroker(func(b *v1alpha1.FelixBroker) { b.Spec.Listeners = []v1alpha1.Listener{{Name: "quic", Port: 5443}} }))
	l.settled(core)
	l.relaysAt(pool, 2)
	set := l.statefulSet(pool)
	if len(set.Spec.VolumeClaimTemplates) != 0 {
		t.Error("relays have claims")
	}
	var config corev1.ConfigMap
	l.must(l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: "edge-config"}, &config))
	if text := config.Data["felix.yaml"]; !strings.Contains(text, "- fx."+l.namespace+".svc:5443\n") {
		t.Errorf("relays are told:\n%s", text)
	}
	token := slices.IndexFunc(set.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "upstream" })
	if token < 0 || set.Spec.Template.Spec.Volumes[token].Projected.Sources[0].ServiceAccountToken.Audience != "felix.dev/"+l.namespace+"/fx" {
		t.Errorf("volumes %+v", set.Spec.Template.Spec.Volumes)
	}
	// A new image is rolled out one relay at a time.
	was := l.uids(pool)
	l.edit(pool, func(b *v1alpha1.FelixBroker) { b.Spec.Image = "felix.test/felix:2" })
	l.eventually("both are replaced", func() error {
		if is := l.uids(pool); len(is) != 2 || is["edge-0"] == was["edge-0"] || is["edge-1"] == was["edge-1"] {
			return fmt.Errorf("pods %v, were %v", is, was)
		}
		return nil
	})
	l.relaysAt(pool, 2)
	l.must(l.client.Delete(l.Context(), pool))
	l.brokerGone(pool)
}

// What scales anything by the scale subresource scales relays, and finds their pods by its selector.
func TestExternalAutoscalerScalesRelayPool(t *testing.T) {
	l := newTestEnv(t)
	l.settled(l.create(l.newBroker()))
	pool := l.create(l.pool(2))
	l.relaysAt(pool, 2)
	for _, n := range []int32{5, 3} {
		var scale autoscalingv1.Scale
		l.must(l.client.SubResource("scale").Get(l.Context(), pool, &scale))
		selector, err := labels.Parse(scale.Status.Selector)
		l.must(err)
		var pods corev1.PodList
		l.must(l.client.List(l.Context(), &pods, client.InNamespace(l.namespace), client.MatchingLabelsSelector{Selector: selector}))
		if int32(len(pods.Items)) != scale.Status.Replicas || scale.Status.Selector == "" {
			t.Errorf("%d pods by selector %q, and the scale says %d", len(pods.Items), scale.Status.Selector, scale.Status.Replicas)
		}
		scale.Spec.Replicas, scale.ResourceVersion = n, "" // the operator may write the status meanwhile
		l.must(l.client.SubResource("scale").Update(l.Context(), pool, client.WithSubResourceBody(&scale)))
		l.relaysAt(pool, n)
	}
}

// underLoad advances the clock, with the given total number of connections on the relays, until a condition is true. If
// connections is negative, the relays report no load.
func (l *testEnv) underLoad(b *v1alpha1.FelixBroker, connections int, what string, is func() error) {
	l.Helper()
	started, asked := l.clock.Now(), 0
	l.eventually(what, func() error {
		// Advance time only as fast as the operator polls, because it ignores samples that are far apart. Polling four
		// relays takes four requests.
		if n := l.brokers(b).Counts().Reads; n != asked {
			asked = n
			l.clock.advance(5 * time.Second)
			each := connections / max(1, int(l.read(b).Status.ReadyReplicas))
			for _, node := range l.brokers(b).Nodes() {
				if connections >= 0 {
					l.brokers(b).SetFacts(node, admin.BrokerFacts{Ready: true, Clients: each, Load: &admin.Load{At: l.clock.Now()}})
				}
			}
		}
		if l.clock.Now().Sub(started) < 90*time.Second {
			return fmt.Errorf("%s have passed", l.clock.Now().Sub(started))
		}
		return is()
	})
}

// The pool scales up under load, keeps its size while the load is unknown, and scales down when the load is low.
func TestRelaysScaleWithLoad(t *testing.T) {
	l := newTestEnv(t)
	l.settled(l.create(l.newBroker()))
	window := func(d time.Duration) *metav1.Duration { return &metav1.Duration{Duration: d} }
	pool := l.create(l.pool(2, func(b *v1alpha1.FelixBroker) {
		b.Spec.Autoscaling = &v1alpha1.Autoscaling{
			Mode: v1alpha1.AutoscalingInternal, MinReplicas: new(int32(2)), MaxReplicas: 4,
			Metrics:   []v1alpha1.AutoscalingMetric{{Type: "Connections", Target: resource.MustParse("100")}},
			ScaleUp:   v1alpha1.ScaleRules{StabilizationWindow: window(20 * time.Second), MaxStep: new(int32(2))},
			ScaleDown: v1alpha1.ScaleRules{StabilizationWindow: window(time.Minute), Cooldown: window(20 * time.Second)},
		}
	}))
	at := func(n int32) func() error {
		return func() error {
			is := l.read(pool)
			if is.Status.TargetReplicas != n || is.Status.ReadyReplicas != n || is.Replicas() != 2 {
				return fmt.Errorf("%d ready, worked to %d, spec %d: %v", is.Status.ReadyReplicas, is.Status.TargetReplicas, is.Replicas(), is.Status.Conditions)
			}
			return nil
		}
	}
	l.relaysAt(pool, 2)
	l.underLoad(pool, 350, "there are four", at(4))
	l.underLoad(pool, -1, "nothing is known", func() error {
		return want(l.read(pool).Status.Conditions, "AutoscalingActive=False/MetricsMissing")
	})
	l.clock.advance(30 * time.Minute)
	l.always("none goes", observationPeriod, at(4))
	l.underLoad(pool, 20, "there are two again", at(2))
	l.relaysAt(pool, 2)
}
