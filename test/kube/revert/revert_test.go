//go:build controllers

package revert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/rules/grouppolicy"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/crdtest"
)

const growsAndCompacts = "shards: 3, compaction: {enabled: true}"

// After A, B and A again, the brokers have A's settings, or MatchesSpec names each one that differs. With unsetPolicy
// Reset, only the shard count can differ, unless the brokers reject the way back.
func TestEarlierManifestConverges(t *testing.T) {
	changes := changesOf(t, v1alpha1.CacheKind, "durability: Quorum", "durability: Durable")
	for _, policy := range []string{"", "unsetPolicy: Reset, "} {
		changes = append(changes, changesOf(t, v1alpha1.StreamKind,
			policy+"durability: Quorum",
			policy+"durability: Durable, driftPolicy: Report, retention: {maxBytes: 64Mi, maxAge: 720h}",
			policy+"durability: Memory, retention: {maxBytes: 1Mi}")...)
	}
	changes = append(changes, change{crdtest.Parse(t, manifestText(v1alpha1.StreamKind, "")), crdtest.Parse(t, manifestText(v1alpha1.StreamKind, growsAndCompacts))})
	e := newTestEnv(t)
	before := e.applyAll(t, changes, func(c change) manifest { return c.a })
	during := e.applyAll(t, changes, func(c change) manifest { return c.b })
	after := e.applyAll(t, changes, func(c change) manifest { return c.a })

	if got := during[len(during)-1].object.Status; got.State != "Applied" {
		t.Errorf("apply %s: got %+v, want the state Applied", growsAndCompacts, got)
	}
	var changed, kept int
	for i, c := range changes {
		if err := checkReverted(&before[i], &after[i]); err != nil {
			t.Errorf("apply A, B and A: %v\nA: %v\nB: %v", err, c.a["spec"], c.b["spec"])
		}
		changed += min(1, len(differing(before[i].settings, during[i].settings)))
		kept += min(1, len(differing(before[i].settings, after[i].settings)))
	}
	t.Logf("%d changes: %d altered the brokers' settings, and %d left a difference", len(changes), changed, kept)
	if changed < len(changes)/3 || kept == 0 {
		t.Errorf("effective and lasting changes: got %d and %d, want a third of %d and some", changed, kept, len(changes))
	}
}

func checkReverted(before, after *outcome) error {
	status := after.object.Status
	matches := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionMatchesSpec)
	names := differing(before.settings, after.settings)
	if want := before.settings != nil && len(names) == 0; (matches.Status == metav1.ConditionTrue) != want || (status.State == "Applied") != want {
		return fmt.Errorf("got state %s and %+v, want a match %t: the settings were %+v and are %+v", status.State, matches, want, before.settings, after.settings)
	}
	for _, name := range names {
		mayKeep := after.object.Spec.UnsetPolicy != v1alpha1.UnsetReset && slices.Contains([]string{"compaction", "storagecompression", "retention", "group"}, name)
		switch {
		case !strings.Contains(strings.ToLower(matches.Message), name):
			return fmt.Errorf("got the message %q, want one that names %s", matches.Message, name)
		case name != "shards" && !mayKeep && status.State != "Rejected":
			return fmt.Errorf("got %s %+v, want %+v", name, after.settings[name], before.settings[name])
		}
	}
	return nil
}

func differing(a, b map[string]any) (names []string) {
	for name := range a {
		if a[name] != b[name] {
			names = append(names, name)
		}
	}
	return names
}

// outcome is the result of applying a manifest.
type outcome struct {
	object   v1alpha1.FelixStream // for a FelixCache, the fields that both kinds have
	settings map[string]any       // by the lower-case name that conditions use; nil if the brokers rejected the creation
}

// applyAll applies one manifest of each change to that change's object, and waits for the operator.
func (e *testEnv) applyAll(t *testing.T, changes []change, pick func(change) manifest) []outcome {
	t.Helper()
	objects, out := make([]unstructured.Unstructured, len(changes)), make([]outcome, len(changes))
	for i, c := range changes {
		o := &objects[i]
		o.Object = runtime.DeepCopyJSON(pick(c))
		o.SetNamespace(namespace)
		o.SetName(fmt.Sprint("change-", i))
		if i%2 == 1 {
			testkit.Must(t, unstructured.SetNestedField(o.Object, sharedNamespace, "spec", "brokerRef", "namespace"))
		}
		testkit.Must(t, e.client.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(o), client.FieldOwner("test")))
	}
	for i := range objects {
		o := &objects[i]
		testkit.Retry(t, "reconcile "+o.GetName(), 200*time.Millisecond, func(ctx context.Context) (err error) {
			s := &out[i].object
			testkit.Must(t, e.client.Get(t.Context(), client.ObjectKeyFromObject(o), o))
			testkit.Must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, s))
			if s.Status.ObservedGeneration != s.Generation || s.Status.State == "Reconciling" {
				return fmt.Errorf("got %+v, want the end of generation %d: %v", s.Status, s.Generation, o.Object["spec"])
			}
			if s.Status.ShardSummary != nil {
				out[i].settings, err = e.settings(ctx, s)
			}
			return err
		})
	}
	return out
}

// settings returns every setting that the brokers report. A missing group counts as one with the default settings,
// which its first consumer would give it.
func (e *testEnv) settings(ctx context.Context, s *v1alpha1.FelixStream) (map[string]any, error) {
	if s.Kind == v1alpha1.CacheKind {
		cache, err := e.brokers.Cache(ctx, admin.CacheName{Tenant: namespace, Namespace: "default", Cache: s.Name})
		return fieldsOf(cache.Entry().Spec), err
	}
	name := admin.Name{Tenant: namespace, Namespace: "default", Stream: s.Name}
	stream, err := e.brokers.Stream(ctx, name)
	out := fieldsOf(stream.Spec)
	if err != nil || s.Spec.Durability == v1alpha1.DurabilityMemory {
		return out, err
	}
	g, err := e.brokers.GroupSettings(ctx, name, crdtest.TypicalText)
	if errors.Is(err, &admin.Error{Code: admin.CodeNotFound}) {
		err = nil
	}
	out["group"] = fmt.Sprint(grouppolicy.Resolve(grouppolicy.New(g.MaxAttempts, g.Backoff, g.MaxBackoff, g.Visibility), grouppolicy.Policy{}), g.Ordered)
	return out, err
}

func fieldsOf(spec admin.StreamSpec) map[string]any {
	renamed := map[string]string{"TailBytes": "replayRingMaxBytes", "Cache": "maxBytes"}
	out := map[string]any{}
	for field, value := range reflect.ValueOf(spec).Fields() {
		out[strings.ToLower(cmp.Or(renamed[field.Name], field.Name))] = value.Interface()
	}
	return out
}
