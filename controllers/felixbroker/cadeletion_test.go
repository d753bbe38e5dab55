package felixbroker

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

func TestCADeletedDuringReconcileIsNotRestored(t *testing.T) {
	deleteAfterRead := false
	b := newFixture(t, interceptor.Funcs{Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
		err := c.Get(ctx, key, o, opts...)
		if _, secret := o.(*corev1.Secret); secret && key.Name == "fx-ca" && deleteAfterRead {
			deleteAfterRead = false
			return c.Delete(ctx, o)
		}
		return err
	}}, newBroker())
	b.ready()
	var before, after corev1.Secret
	b.read("fx-ca", &before)
	deleteAfterRead = true
	b.reconcile()
	b.reconcile()
	b.read("fx-ca", &after)
	if cmp.Equal(before.Data, after.Data) {
		t.Error("the deleted CA is back")
	}
}

func TestCAIsAdoptedOnlyWithOneOfItsVolumes(t *testing.T) {
	b := newFixture(t, interceptor.Funcs{}, newBroker())
	b.ready()
	var ca corev1.Secret
	b.read("fx-ca", &ca)
	ca.OwnerReferences = ca.OwnerReferences[1:] // the garbage collector has removed a deleted FelixBroker
	b.must(b.api.Update(t.Context(), &ca))
	for _, owner := range ca.OwnerReferences {
		if data, err := b.r.readCA(t.Context(), b.broker()); err != nil || data == nil {
			t.Fatalf("readCA while PVC %s exists: got error %v, want the CA", owner.Name, err)
		}
		var claim corev1.PersistentVolumeClaim
		b.read(owner.Name, &claim)
		b.must(b.api.Delete(t.Context(), &claim))
	}
	if _, err := b.r.readCA(t.Context(), b.broker()); err == nil {
		t.Error("readCA without the PVCs: got the old CA, want a wait for its deletion")
	}
}
