//go:build controllers

package controllers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// statefulSet returns the StatefulSet of a FelixBroker.
func (l *testEnv) statefulSet(b *v1alpha1.FelixBroker) *appsv1.StatefulSet {
	l.Helper()
	var set appsv1.StatefulSet
	l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(b), &set))
	return &set
}

// uids returns the UIDs of a FelixBroker's pods by name, excluding terminating ones.
func (l *testEnv) uids(b *v1alpha1.FelixBroker) map[string]types.UID {
	l.Helper()
	var pods corev1.PodList
	l.must(l.client.List(l.Context(), &pods, client.InNamespace(l.namespace), client.MatchingLabels(desired.Selector(b))))
	uids := map[string]types.UID{}
	for i := range pods.Items {
		if pods.Items[i].DeletionTimestamp == nil {
			uids[pods.Items[i].Name] = pods.Items[i].UID
		}
	}
	return uids
}

// changed returns the names of the pods that were replaced.
func changed(was, is map[string]types.UID) []string {
	var names []string
	for name, uid := range was {
		if is[name] != uid {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// claims returns the UIDs of a FelixBroker's PVCs by name.
func (l *testEnv) claims(b *v1alpha1.FelixBroker) map[string]types.UID {
	l.Helper()
	var claims corev1.PersistentVolumeClaimList
	l.must(l.client.List(l.Context(), &claims, client.InNamespace(l.namespace), client.MatchingLabels(desired.Selector(b))))
	uids := map[string]types.UID{}
	for i := range claims.Items {
		if claims.Items[i].DeletionTimestamp == nil {
			uids[claims.Items[i].Name] = claims.Items[i].UID
		}
	}
	return uids
}

// pod returns the current state of a pod.
func (l *testEnv) pod(name string) *corev1.Pod {
	l.Helper()
	var pod corev1.Pod
	l.must(l.client.Get(l.Context(), types.NamespacedName{Namespace: l.namespace, Name: name}, &pod))
	return &pod
}

// deletePod deletes a pod, as a user would.
func (l *testEnv) deletePod(name string) {
	l.Helper()
	l.must(l.client.Delete(l.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: name}}))
}

// hasEvent returns an error unless the FelixBroker has an event with the given reason.
func (l *testEnv) hasEvent(b *v1alpha1.FelixBroker, reason string) error {
	l.Helper()
	var all eventsv1.EventList
	l.must(l.client.List(l.Context(), &all, client.InNamespace(l.namespace)))
	var reasons []string
	for i := range all.Items {
		if all.Items[i].Regarding.Name == b.Name && all.Items[i].Reason == reason {
			return nil
		}
		reasons = append(reasons, all.Items[i].Reason)
	}
	return fmt.Errorf("there are only %v", reasons)
}

// setHistory records the replica counts and pod templates that a StatefulSet has had.
type setHistory struct {
	mu       sync.Mutex
	replicas []int32
	specs    map[string]bool // pod templates, by the revision that the simulated controller assigns
}

// record starts recording the history of a FelixBroker's StatefulSet.
func (l *testEnv) record(b *v1alpha1.FelixBroker) *setHistory {
	l.Helper()
	f := &setHistory{specs: map[string]bool{}}
	w, err := l.client.Watch(background(), &appsv1.StatefulSetList{}, client.InNamespace(l.namespace))
	l.must(err)
	l.background("film", func(ctx context.Context) error {
		defer w.Stop()
		for {
			select {
			case <-ctx.Done():
				return nil
			case e, ok := <-w.ResultChan():
				if !ok {
					return errors.New("the watch has ended")
				}
				if set, is := e.Object.(*appsv1.StatefulSet); is && set.Name == b.Name && set.Spec.Replicas != nil {
					f.see(set)
				}
			}
		}
	})
	return f
}

func (f *setHistory) see(set *appsv1.StatefulSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := *set.Spec.Replicas; len(f.replicas) == 0 || f.replicas[len(f.replicas)-1] != n {
		f.replicas = append(f.replicas, n)
	}
	if r := set.Status.UpdateRevision; r != "" {
		f.specs[r] = true
	}
}

// steps returns the replica counts in order.
func (f *setHistory) steps() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	texts := make([]string, 0, len(f.replicas))
	for _, n := range f.replicas {
		texts = append(texts, strconv.Itoa(int(n)))
	}
	return strings.Join(texts, " ")
}

// revisions returns the revisions of the recorded pod templates.
func (f *setHistory) revisions() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.specs))
}

// observationPeriod is how long a test checks that something does not happen. It spans many reconciles.
const observationPeriod = 3 * time.Second
