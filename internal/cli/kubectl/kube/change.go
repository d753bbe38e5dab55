package kube

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"felix.dev/felix/api/v1alpha1"
)

const fieldManager = "kubectl-felix"

// PatchBroker applies a merge patch to a FelixBroker.
func (a *API) PatchBroker(ctx context.Context, name string, change map[string]any) (*v1alpha1.FelixBroker, error) {
	body, err := json.Marshal(change)
	if err != nil {
		return nil, fmt.Errorf("kube: patch: %w", err)
	}
	t := target{resource: brokers, name: name}
	var b v1alpha1.FelixBroker
	err = decode(a.withTarget(a.restClient(t).Patch(types.MergePatchType), t).Param("fieldManager", fieldManager).Body(body).Timeout(a.timeout).Do(ctx), &b)
	if err := a.translateError("patch", t, err); err != nil {
		return nil, err
	}
	return &b, nil
}

func (a *API) create(ctx context.Context, t target, named string, body, into runtime.Object) error {
	err := decode(a.withTarget(a.restClient(t).Post(), t).Param("fieldManager", fieldManager).Body(body).Timeout(a.timeout).Do(ctx), into)
	if apierrors.IsNotFound(err) && t.name == "" {
		return fmt.Errorf("create %s %s in namespace %s: %w", t.resource, named, a.Namespace, err)
	}
	return a.translateError("create", t, err)
}

// CreateBroker creates a FelixBroker. It also succeeds if the FelixBroker already exists, because an earlier attempt
// may have created it and lost the response.
func (a *API) CreateBroker(ctx context.Context, b *v1alpha1.FelixBroker) error {
	err := a.create(ctx, target{resource: brokers}, b.Name, b, &v1alpha1.FelixBroker{})
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// CreatePod creates a pod and returns it as the API server stored it.
func (a *API) CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	var created corev1.Pod
	if err := a.create(ctx, target{resource: pods}, p.Name, p, &created); err != nil {
		return nil, err
	}
	return &created, nil
}

// remove deletes an object. If uid is not empty, the object must have that UID. A missing object is not an error.
func (a *API) remove(ctx context.Context, t target, uid types.UID) error {
	o := &metav1.DeleteOptions{}
	if uid != "" {
		o.Preconditions = &metav1.Preconditions{UID: &uid}
	}
	err := a.withTarget(a.restClient(t).Delete(), t).Body(o).Timeout(a.timeout).Do(ctx).Error()
	if isMissing(err) {
		return nil
	}
	return a.translateError("delete", t, err)
}

// DeleteBroker deletes a FelixBroker if it exists. It fails if uid is set and the FelixBroker has another UID.
func (a *API) DeleteBroker(ctx context.Context, name string, uid types.UID) error {
	return a.remove(ctx, target{resource: brokers, name: name}, uid)
}

// DeleteClaim deletes a PVC if it exists. It fails if uid is set and the PVC has another UID. Kubernetes removes the
// PVC once no pod uses it.
func (a *API) DeleteClaim(ctx context.Context, name string, uid types.UID) error {
	return a.remove(ctx, target{resource: claims, name: name}, uid)
}

// DeletePod deletes a pod if it exists. It fails if uid is set and the pod has another UID.
func (a *API) DeletePod(ctx context.Context, name string, uid types.UID) error {
	return a.remove(ctx, target{resource: pods, name: name}, uid)
}
