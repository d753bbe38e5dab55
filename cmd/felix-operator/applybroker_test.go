package main

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"felix.dev/felix/internal/testkit"
)

// defaultBroker returns a FelixBroker with a default spec and the given annotations.
type defaultBroker struct {
	client.Reader

	annotations map[string]string
}

func (b *defaultBroker) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	into.SetAnnotations(b.annotations)
	return nil
}

func TestOnlyARollbackDropsIrreversibleChanges(t *testing.T) {
	for _, c := range []struct{ spec, rejection, want string }{
		{"replicas: 1, voters: 1", "voters cannot be decreased", "map[replicas:3 voters:3]"},
		{"quorum: {groups: 2}", "quorum.groups cannot be decreased", "map[quorum:map[groups:8]]"},
		{"image: a, restore: {}", "restore cannot be added after creation", "map[image:a]"},
	} {
		objects, err := readObjects([]string{write(t, "---\n{apiVersion: felix.dev/v1alpha1, kind: FelixBroker, metadata: {name: a}, spec: {"+c.spec+"}}")})
		testkit.Must(t, err)
		rejection := &apierrors.StatusError{ErrStatus: refusal(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, c.rejection)}
		live := &defaultBroker{annotations: map[string]string{keptAnnotation: "quorum.groups=4 voters=1"}}
		for _, step := range []string{"upgrade", "rollback", "next upgrade", "later upgrade"} {
			object, want := objects[0].DeepCopy(), c.want+" true"
			if step == "upgrade" {
				want = fmt.Sprint(object.Object["spec"], false)
			}
			note := applyOptions{unordered: step == "rollback"}.keepIrreversible(t.Context(), live, object, rejection)
			if got := fmt.Sprint(object.Object["spec"], note != ""); got != want {
				t.Errorf("%s to {%s}: the spec and the presence of a note are %s, want %s", step, c.spec, got, want)
			}
			live.annotations = object.GetAnnotations()
		}
	}
}
