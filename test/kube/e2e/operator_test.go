//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"

	felixv1 "felix.dev/felix/api/v1alpha1"
)

// operator is the operator's namespace and name, taken from config/default.
var operator struct{ namespace, name string }

// installOperator applies config/default with the image under test.
func installOperator(ctx context.Context) error {
	var problems strings.Builder
	cmd := exec.CommandContext(ctx, "kubectl", "kustomize", "../../../config/default")
	cmd.Stderr = &problems
	text, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("kubectl kustomize config/default: %w: %s", err, problems.String())
	}
	decoder := utilyaml.NewYAMLOrJSONDecoder(strings.NewReader(string(text)), 4096)
	for {
		var u unstructured.Unstructured
		if err := decoder.Decode(&u.Object); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if len(u.Object) == 0 {
			continue
		}
		if u.GetKind() == "Deployment" {
			operator.namespace, operator.name = u.GetNamespace(), u.GetName()
			if err := useOurImage(&u); err != nil {
				return err
			}
		}
		if err := kube.apply(ctx, &u); err != nil {
			return err
		}
	}
	if operator.name == "" {
		return errors.New("config/default has no Deployment")
	}
	_, err = until(2*time.Minute, operatorAvailable)
	return err
}

func useOurImage(u *unstructured.Unstructured) error {
	containers, _, err := unstructured.NestedSlice(u.Object, "spec", "template", "spec", "containers")
	if err != nil || len(containers) == 0 {
		return fmt.Errorf("the Deployment has no containers: %w", err)
	}
	container, ok := containers[0].(map[string]any)
	if !ok {
		return errors.New("the Deployment's container is no object")
	}
	container["image"], container["imagePullPolicy"] = env.image, "IfNotPresent"
	if container["command"] == nil {
		container["command"] = []any{"/felix-operator"}
	}
	return unstructured.SetNestedSlice(u.Object, containers, "spec", "template", "spec", "containers")
}

func operatorAvailable(ctx context.Context) error {
	var d appsv1.Deployment
	if err := kube.get(ctx, operator.namespace, operator.name, &d); err != nil {
		return err
	}
	if d.Status.ObservedGeneration < d.Generation || d.Status.AvailableReplicas < *d.Spec.Replicas || d.Status.UpdatedReplicas < *d.Spec.Replicas {
		return fmt.Errorf("%d of %d operators are available", d.Status.AvailableReplicas, *d.Spec.Replicas)
	}
	return nil
}

// operatorPods returns the live operator pods and the number of terminating ones.
func operatorPods(ctx context.Context) (alive []corev1.Pod, going int, err error) {
	var d appsv1.Deployment
	if err := kube.get(ctx, operator.namespace, operator.name, &d); err != nil {
		return nil, 0, err
	}
	var pods corev1.PodList
	err = kube.List(ctx, &pods, client.InNamespace(operator.namespace), client.MatchingLabels(d.Spec.Selector.MatchLabels))
	for _, p := range pods.Items {
		if p.DeletionTimestamp == nil {
			alive = append(alive, p)
		} else {
			going++
		}
	}
	return alive, going, err
}

// killOperator deletes the operator's pod without a grace period.
func killOperator(t *testing.T) {
	t.Helper()
	pods, _, err := operatorPods(suiteCtx)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pods {
		if err := kube.Delete(suiteCtx, &p, client.GracePeriodSeconds(0)); client.IgnoreNotFound(err) != nil {
			t.Fatal(err)
		}
	}
}

// scaleOperator sets the number of operator pods. A terminating operator keeps reconciling until it exits.
func scaleOperator(t *testing.T, replicas int) {
	t.Helper()
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: operator.namespace, Name: operator.name}}
	kube.patch(t, d, fmt.Sprintf(`{"spec":{"replicas":%d}}`, replicas))
	eventually(t, 2*time.Minute, fmt.Sprintf("operator scaled to %d", replicas), func(ctx context.Context) error {
		alive, going, err := operatorPods(ctx)
		if err == nil && (len(alive) != replicas || replicas == 0 && going > 0) {
			err = fmt.Errorf("%d pods, and %d that are about to go", len(alive), going)
		}
		if err != nil || replicas == 0 {
			return err
		}
		return operatorAvailable(ctx)
	})
}

// A change completes even if the operator is killed repeatedly during it.
func TestOperatorKilledInTheMiddle(t *testing.T) {
	long(t)
	b := shared(t)
	b.underLoad(t, "operator killed during an update", func() {
		before := b.podIDs(t)
		b.touch(t)
		for range 3 {
			changed := b.replaced(t, before)
			eventually(t, 2*time.Minute, "one more broker is updated", func(context.Context) error {
				if now := b.replaced(t, before); now <= changed && now < len(before) {
					return fmt.Errorf("%d of %d", now, len(before))
				}
				return nil
			})
			killOperator(t)
		}
		b.settled(t, 3, 5*time.Minute)
		if n := b.replaced(t, before); n != len(before) {
			t.Errorf("%d of %d brokers were updated", n, len(before))
		}
	})
}

// Without an operator the API goes on as before: nothing waits for a webhook.
func TestWithoutOperator(t *testing.T) {
	long(t)
	b := shared(t)
	b.underLoad(t, "no operator", func() {
		scaleOperator(t, 0)
		defer scaleOperator(t, 1)
		made := b.streamObject("without-operator", felixv1.DurabilityQuorum)
		if err := kube.Create(suiteCtx, made, owner); err != nil {
			t.Errorf("a valid stream was not accepted: %v", err)
		}
		kube.patch(t, made, `{"spec":{"shards":2}}`)
		bad := b.streamObject("bad", felixv1.DurabilityQuorum)
		bad.Spec.Shards = 1000
		if err := kube.Create(suiteCtx, bad, owner); !apierrors.IsInvalid(err) {
			t.Errorf("an invalid stream was not refused: %v", err)
		}
		gone := b.streamObject("gone", felixv1.DurabilityQuorum)
		if err := kube.Create(suiteCtx, gone, owner); err != nil {
			t.Errorf("a valid stream was not accepted: %v", err)
		}
		if err := kube.Delete(suiteCtx, gone); err != nil {
			t.Errorf("a stream was not deleted: %v", err)
		}
		eventually(t, 10*time.Second, "a deleted stream goes", func(ctx context.Context) error {
			if err := kube.get(ctx, b.namespace, "gone", &felixv1.FelixStream{}); !apierrors.IsNotFound(err) {
				return fmt.Errorf("it is there: %w", err)
			}
			return nil
		})
	})
	eventually(t, time.Minute, "the stream that was made meanwhile is ready", func(ctx context.Context) error {
		return b.streamReady(ctx, "without-operator")
	})
	if err := kube.Delete(suiteCtx, b.streamObject("without-operator", felixv1.DurabilityQuorum)); err != nil {
		t.Error(err)
	}
}
