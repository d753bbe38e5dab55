package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/desired"
)

// MirrorPods returns the pods of a FelixBroker's mirror.
func (a *API) MirrorPods(ctx context.Context, b *v1alpha1.FelixBroker) ([]corev1.Pod, error) {
	var all corev1.PodList
	err := a.list(ctx, target{resource: pods}, metav1.ListOptions{LabelSelector: labels.FormatLabels(desired.MirrorSelector(b))}, &all)
	return all.Items, err
}

// MirrorAccessService fetches the Service of spec.mirrorAccess.
func (a *API) MirrorAccessService(ctx context.Context, b *v1alpha1.FelixBroker) (*corev1.Service, error) {
	var s corev1.Service
	return &s, a.get(ctx, target{resource: services, name: desired.MirrorAccessName(b)}, &s)
}
