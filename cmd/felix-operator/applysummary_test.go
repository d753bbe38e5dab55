package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/internal/testkit"
)

// rollOutShop applies the FelixBroker a and two streams.
func rollOutShop(t *testing.T, o applyOptions, c client.Client) error {
	t.Helper()
	const object = "---\n{apiVersion: felix.dev/v1alpha1, kind: Felix%s, metadata: {name: %s, namespace: shop}, spec: {}}\n"
	objects, err := readObjects([]string{write(t, fmt.Sprintf(strings.Repeat(object, 3), "Broker", "a", "Stream", "a1", "Stream", "a2"))})
	testkit.Must(t, err)
	o.timeout, o.retryInterval, o.wait = time.Minute, time.Second, 10*time.Minute
	return o.rollOut(t.Context(), c, objects, o.summary)
}

func TestSummaryOmitsProgress(t *testing.T) {
	const withheld = " | FelixStream shop/a1: not applied, because FelixBroker shop/a failed, and neither were 1 more\n"
	for want, api := range map[string]*rolloutAPI{
		"Applied\n": {},
		"FAILED: FelixBroker shop/a: stalled (Why): cause" + withheld:                                                         {stalled: "a"},
		"Still waiting: FelixBroker shop/a: cause\nFAILED: FelixBroker shop/a: not reconciled within 10m0s: cause" + withheld: {slow: "a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got strings.Builder
			api.began = time.Now()
			s := &summary{out: &got, began: api.began}
			s.finish(rollOutShop(t, applyOptions{summary: s}, api))
			if got.String() != want {
				t.Errorf("output: got %q, want %q", got.String(), want)
			}
		})
	}
}

// supersedingAPI has a ConfigMap that names another Job after two seconds.
type supersedingAPI struct{ *rolloutAPI }

func (supersedingAPI) List(context.Context, client.ObjectList, ...client.ListOption) error {
	return nil
}

func (a supersedingAPI) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	m, ok := into.(*corev1.ConfigMap)
	if !ok {
		return a.rolloutAPI.Get(ctx, key, into)
	}
	m.Data = map[string]string{currentJobKey: "first"}
	if time.Since(a.began) > 2*time.Second {
		m.Data[currentJobKey] = "second"
	}
	return nil
}

func TestSupersededJobAppliesNoStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &rolloutAPI{began: time.Now()}
		err := rollOutShop(t, applyOptions{job: &renderedJob{Name: "first"}, summary: &summary{began: api.began}}, supersedingAPI{api})
		if got := fmt.Sprint(api.applied); !errors.Is(err, errSuperseded) || got != "[a@0s]" {
			t.Errorf("new manifests while the Job waits for its brokers: got %v and the objects %s, want %v and only a", err, got, errSuperseded)
		}
	})
}
