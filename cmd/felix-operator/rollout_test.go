package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/internal/testkit"
)

// rolloutAPI reconciles every object after 5 s, except those named in its fields. It records when each was applied.
type rolloutAPI struct {
	client.Client

	rejected, stalled, slow string
	began                   time.Time
	applied                 []string
}

func (a *rolloutAPI) Apply(_ context.Context, object runtime.ApplyConfiguration, _ ...client.ApplyOption) error {
	named, ok := object.(interface{ GetName() string })
	if !ok || named.GetName() == a.rejected {
		return apierrors.NewBadRequest("rejected")
	}
	a.applied = append(a.applied, fmt.Sprintf("%s@%s", named.GetName(), time.Since(a.began)))
	return nil
}

func (a *rolloutAPI) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	condition := map[string]any{"type": "Reconciling", "status": "False", "reason": "Why", "message": "cause"}
	switch {
	case key.Name == a.slow || time.Since(a.began) < 5*time.Second:
		condition["status"] = "True"
	case key.Name == a.stalled:
		condition["type"], condition["status"] = "Stalled", "True"
	}
	if u, ok := into.(*unstructured.Unstructured); ok {
		return unstructured.SetNestedSlice(u.Object, []any{condition}, "status", "conditions")
	}
	return errors.ErrUnsupported
}

func TestStreamsChangeAfterTheirBrokers(t *testing.T) {
	const object = "---\n{apiVersion: felix.dev/v1alpha1, kind: Felix%s, metadata: {name: %s, namespace: shop}, spec: {%s}}\n"
	file := write(t, fmt.Sprintf(strings.Repeat(object, 6), "Broker", "a", "", "Broker", "b", "",
		"Stream", "a1", "brokerRef: {name: a}", "Cache", "a2", "brokerRef: {name: a}",
		"Stream", "b1", "brokerRef: {name: b}", "Stream", "c1", "brokerRef: {name: unlisted}"))
	const withheld = "\nFelixStream shop/a1: not applied, because FelixBroker shop/a failed\nFelixCache shop/a2: not applied, because FelixBroker shop/a failed"
	for name, c := range map[string]struct {
		api                   rolloutAPI
		wait, unordered, want string
	}{
		"healthy":         {rolloutAPI{}, "1m", "", "[a@0s b@0s c1@0s a1@5s a2@5s b1@5s] 5s <nil>"},
		"no wait":         {rolloutAPI{}, "0s", "", "[a@0s b@0s a1@0s a2@0s b1@0s c1@0s] 0s <nil>"},
		"stalled broker":  {rolloutAPI{stalled: "a", slow: "c1"}, "1m", "", "[a@0s b@0s c1@0s b1@5s] 5s FelixBroker shop/a: stalled (Why): cause" + withheld},
		"slow broker":     {rolloutAPI{slow: "a"}, "1m", "", "[a@0s b@0s c1@0s b1@5s] 1m0s FelixBroker shop/a: not reconciled within 1m0s: cause" + withheld},
		"rejected broker": {rolloutAPI{rejected: "a"}, "0s", "", "[b@0s b1@0s c1@0s] 15s FelixBroker shop/a: rejected" + withheld},
		"rejected stream": {rolloutAPI{rejected: "a1"}, "1m", "", "[a@0s b@0s c1@0s a2@5s b1@5s] 20s FelixStream shop/a1: rejected"},
		"rollback":        {rolloutAPI{rejected: "a"}, "0s", "true", "[b@0s a1@0s a2@0s b1@0s c1@0s] 15s FelixBroker shop/a: rejected"},
	} {
		t.Setenv(unorderedVariable, c.unordered)
		o, err := parseApply([]string{"--wait", c.wait, file})
		testkit.Must(t, err)
		objects, err := readObjects(o.files)
		testkit.Must(t, err)
		synctest.Test(t, func(t *testing.T) {
			c.api.began = time.Now()
			err := o.rollOut(t.Context(), &c.api, objects, io.Discard)
			if got := fmt.Sprint(c.api.applied, time.Since(c.api.began), err); got != c.want {
				t.Errorf("%s: the rollout ended with\n%s\nwant\n%s", name, got, c.want)
			}
		})
	}
}
