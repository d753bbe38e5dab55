//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// Deleting a namespace removes its brokers and streams within a minute, despite their finalizers, and then completes.
func TestNamespaceDeletion(t *testing.T) {
	long(t)
	b := fresh(t, "felix-e2e-gone")
	eager := b.streamObject("eager", felixv1.DurabilityQuorum)
	eager.Spec.DeletionPolicy = felixv1.StreamDelete
	if err := kube.Create(suiteCtx, eager); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the second stream", func(ctx context.Context) error { return b.streamReady(ctx, "eager") })
	if r := b.once(t, "load", nil, "--once", "20"); r.Acked != 20 {
		t.Fatalf("%d of 20 acknowledged: %s", r.Acked, r.Failed)
	}
	if err := kube.Delete(suiteCtx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: b.namespace}}); err != nil {
		t.Fatal(err)
	}
	ours := eventually(t, time.Minute, "the end of brokers, streams and pods", func(ctx context.Context) error {
		for _, list := range []client.ObjectList{&felixv1.FelixBrokerList{}, &felixv1.FelixStreamList{}, &corev1.PodList{}} {
			if err := kube.List(ctx, list, client.InNamespace(b.namespace)); err != nil {
				return err
			}
			if n := meta.LenList(list); n > 0 {
				return fmt.Errorf("%d left in %T", n, list)
			}
		}
		return nil
	})
	// If objects outlast the first few seconds, Kubernetes checks the namespace again only after half a minute.
	rest := eventually(t, time.Minute, "the namespace's end", func(ctx context.Context) error {
		var ns corev1.Namespace
		if err := gone(ctx, "", b.namespace, &ns); err != nil {
			return fmt.Errorf("%w: %v", err, ns.Status.Conditions)
		}
		return nil
	})
	measured("namespace with brokers and streams deleted", ours+rest)
}

// A FelixBroker that is deleted leaves its volumes, and one of the same name takes them back with all records.
func TestDeletedAndRecreated(t *testing.T) {
	long(t)
	b := fresh(t, "felix-e2e-again")
	l := b.startLoad(t, nil)
	r := l.during(t, "before the brokers are deleted", func() {})
	claims := b.claimIDs(t)
	stream := b.streamObject(b.stream, felixv1.DurabilityQuorum)
	if err := kube.Delete(suiteCtx, stream); err != nil {
		t.Fatal(err)
	}
	if err := kube.Delete(suiteCtx, b.object()); err != nil {
		t.Fatal(err)
	}
	eventually(t, 90*time.Second, "the brokers' end", func(ctx context.Context) error {
		if err := gone(ctx, b.namespace, b.name, &felixv1.FelixBroker{}); err != nil {
			return err
		}
		if n := len(b.pods(t)); n > 0 {
			return fmt.Errorf("%d pods", n)
		}
		return nil
	})
	if now := b.claimIDs(t); fmt.Sprint(now) != fmt.Sprint(claims) {
		t.Fatalf("claims: %v, before: %v", now, claims)
	}
	if err := kube.Create(suiteCtx, b.object(), owner); err != nil {
		t.Fatal(err)
	}
	again := b.streamObject(b.stream, felixv1.DurabilityQuorum)
	again.Spec.Shards, again.Spec.AdoptionPolicy = shards, felixv1.AdoptionAdopt
	if err := kube.Create(suiteCtx, again, owner); err != nil {
		t.Fatal(err)
	}
	b.settled(t, 3, 3*time.Minute)
	eventually(t, time.Minute, "all records are there", func(ctx context.Context) error {
		var fs felixv1.FelixStream
		if err := kube.get(ctx, b.namespace, b.stream, &fs); err != nil {
			return err
		}
		var n int64
		for _, s := range fs.Status.Shards {
			n += s.LastSeq
		}
		if n < int64(r.Acked)-shards {
			return fmt.Errorf("%d records, and %d were acknowledged", n, r.Acked)
		}
		return nil
	})
}

// fresh creates brokers for one test, which are deleted with their namespace.
func fresh(t *testing.T, namespace string) *broker {
	t.Helper()
	b, err := newBroker(suiteCtx, namespace)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			kube.saveDiagnostics(title(t))
		}
		if !env.keep {
			_ = kube.Delete(context.WithoutCancel(suiteCtx), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}})
		}
	})
	b.settled(t, 3, 3*time.Minute)
	return b
}
