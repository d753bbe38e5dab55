package decide

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
)

func TestRecreatedBrokerNeedsNoPermissionOnItsOwner(t *testing.T) {
	owner := metav1.OwnerReference{APIVersion: "example.com/v1", Kind: "App", Name: "shop", UID: "1", Controller: new(true)}
	b := &v1alpha1.FelixBroker{ObjectMeta: metav1.ObjectMeta{OwnerReferences: []metav1.OwnerReference{owner}}}
	b.OwnerReferences[0].BlockOwnerDeletion = new(true)
	if diff := cmp.Diff([]metav1.OwnerReference{owner}, freshManifest(b).OwnerReferences); diff != "" {
		t.Errorf("owners of the recreated FelixBroker (-want +got):\n%s", diff)
	}
	if b.OwnerReferences[0].BlockOwnerDeletion == nil {
		t.Error("blockOwnerDeletion of the original FelixBroker: got nil, want true")
	}
}
