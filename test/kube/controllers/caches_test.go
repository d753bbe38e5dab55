//go:build controllers

package controllers

import (
	"errors"
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestCacheLifecycle(t *testing.T) {
	l := newTestEnv(t)
	b := l.newBroker()
	l.create(b)
	stream := l.createStream(l.newStream("sessions", withDeletePolicy))
	create := func(name string) *v1alpha1.FelixCache {
		c := &v1alpha1.FelixCache{
			ObjectMeta: metav1.ObjectMeta{Namespace: l.namespace, Name: name},
			Spec: v1alpha1.FelixCacheSpec{
				BrokerRef: stream.Spec.BrokerRef, CacheName: "sessions", Durability: "Quorum", DeletionPolicy: v1alpha1.StreamDelete,
			},
		}
		l.must(l.client.Create(l.Context(), c))
		return c
	}
	until := func(c *v1alpha1.FelixCache, condition string) {
		t.Helper()
		l.eventually(condition, func() error {
			l.must(l.client.Get(l.Context(), client.ObjectKeyFromObject(c), c))
			if c.Status.ObservedGeneration != c.Generation {
				return errors.New("the status is stale")
			}
			return want(c.Status.Conditions, condition)
		})
	}
	cache := create("sessions")
	until(cache, "Ready=True")
	l.served(stream)

	patch := func(spec string) error {
		return l.client.Patch(l.Context(), cache, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"spec":{%s}}`, spec)))
	}
	for _, spec := range []string{`"shards":2`, `"maxBytes":"257Mi"`, `"historyBytes":1`} {
		if patch(spec) == nil {
			t.Errorf("accepted %s", spec)
		}
	}
	l.must(patch(`"maxBytes":"1Mi"`))
	until(cache, "ConfigApplied=True")
	name := admin.CacheName{Tenant: l.namespace, Namespace: "default", Cache: "sessions"}
	got, _ := l.brokers(b).Made(name.EntryName())
	if got.Spec.Cache.MaxBytes != 1<<20 || got.Spec.Owner.UID != string(cache.UID) || cache.Status.CacheID != got.Incarnation || cache.Status.WireName != name.String() {
		t.Errorf("the brokers have %+v, and the status is %+v", got, cache.Status)
	}

	duplicate := create("z")
	until(duplicate, "Ready=False/NameConflict")
	message := meta.FindStatusCondition(duplicate.Status.Conditions, v1alpha1.ConditionReady).Message
	if message != "the older FelixCache sessions already uses the cache name "+name.String() {
		t.Errorf("message %q", message)
	}
	l.deleteAndWait(duplicate)
	l.deleteAndWait(cache)
	if _, ok := l.brokers(b).Made(name.EntryName()); ok {
		t.Error("the cache was not deleted")
	}
	if _, ok := l.storedStream(stream); !ok {
		t.Error("the stream with the same name was deleted")
	}
}
