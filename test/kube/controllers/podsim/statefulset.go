package podsim

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// syncStatefulSets creates missing pods and PVCs, adopts orphaned pods and deletes surplus pods.
func (s *Sim) syncStatefulSets(ctx context.Context) error {
	var sets appsv1.StatefulSetList
	if err := s.client.List(ctx, &sets, client.InNamespace(s.namespace)); err != nil {
		return err
	}
	var problems []error
	for i := range sets.Items {
		if set := &sets.Items[i]; set.DeletionTimestamp == nil {
			problems = append(problems, s.syncStatefulSet(ctx, set))
		}
	}
	return errors.Join(problems...)
}

func (s *Sim) syncStatefulSet(ctx context.Context, set *appsv1.StatefulSet) error {
	pods, err := s.podsOf(ctx, set)
	if err != nil {
		return err
	}
	exists := map[int]bool{}
	for i := range pods {
		pod := &pods[i]
		n, err := ordinal(set.Name, pod.Name)
		if err != nil {
			continue
		}
		exists[n] = true
		if metav1.GetControllerOf(pod) == nil {
			pod.OwnerReferences = append(pod.OwnerReferences, controllerRef(set))
			if err := s.client.Update(ctx, pod); err != nil {
				return err
			}
		}
		if n >= int(*set.Spec.Replicas) && pod.DeletionTimestamp == nil {
			if err := s.client.Delete(ctx, pod); client.IgnoreNotFound(err) != nil {
				return err
			}
		}
	}
	for n := range int(*set.Spec.Replicas) {
		if err := s.ensureClaims(ctx, set, n); err != nil {
			return err
		}
		if !exists[n] {
			if err := s.client.Create(ctx, newPod(set, n)); err != nil {
				return err
			}
		}
	}
	return nil
}

// podsOf returns the pods that match a StatefulSet's selector and have no other controller.
func (s *Sim) podsOf(ctx context.Context, set *appsv1.StatefulSet) ([]corev1.Pod, error) {
	selector, err := metav1.LabelSelectorAsSelector(set.Spec.Selector)
	if err != nil {
		return nil, err
	}
	var all corev1.PodList
	if err := s.client.List(ctx, &all, client.InNamespace(s.namespace)); err != nil {
		return nil, err
	}
	var owned []corev1.Pod
	for i := range all.Items {
		controller := metav1.GetControllerOf(&all.Items[i])
		if selector.Matches(labels.Set(all.Items[i].Labels)) && (controller == nil || controller.UID == set.UID) {
			owned = append(owned, all.Items[i])
		}
	}
	return owned, nil
}

func newPod(set *appsv1.StatefulSet, n int) *corev1.Pod {
	template := set.Spec.Template.DeepCopy()
	name := set.Name + "-" + strconv.Itoa(n)
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Name, pod.Namespace = name, set.Namespace
	pod.OwnerReferences = []metav1.OwnerReference{controllerRef(set)}
	if pod.Labels == nil {
		pod.Labels = map[string]string{}
	}
	pod.Labels[appsv1.StatefulSetPodNameLabel] = name
	pod.Labels[appsv1.PodIndexLabel] = strconv.Itoa(n)
	pod.Labels[appsv1.ControllerRevisionHashLabelKey] = revision(set)
	pod.Spec.Hostname, pod.Spec.Subdomain = name, set.Spec.ServiceName
	for i := range set.Spec.VolumeClaimTemplates {
		template := set.Spec.VolumeClaimTemplates[i].Name
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: template, VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: template + "-" + name},
		}})
	}
	return pod
}

func (s *Sim) ensureClaims(ctx context.Context, set *appsv1.StatefulSet, n int) error {
	for i := range set.Spec.VolumeClaimTemplates {
		claim := set.Spec.VolumeClaimTemplates[i].DeepCopy()
		claim.Name, claim.Namespace = claim.Name+"-"+set.Name+"-"+strconv.Itoa(n), set.Namespace
		claim.Status = corev1.PersistentVolumeClaimStatus{}
		for key, value := range set.Spec.Selector.MatchLabels {
			metav1.SetMetaDataLabel(&claim.ObjectMeta, key, value)
		}
		err := s.client.Get(ctx, client.ObjectKeyFromObject(claim), &corev1.PersistentVolumeClaim{})
		if client.IgnoreNotFound(err) != nil {
			return err
		}
		if err != nil {
			if err := s.client.Create(ctx, claim); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Sim) syncStatuses(ctx context.Context) error {
	var sets appsv1.StatefulSetList
	if err := s.client.List(ctx, &sets, client.InNamespace(s.namespace)); err != nil {
		return err
	}
	var problems []error
	for i := range sets.Items {
		problems = append(problems, s.updateSetStatus(ctx, &sets.Items[i]))
	}
	return errors.Join(problems...)
}

func (s *Sim) updateSetStatus(ctx context.Context, set *appsv1.StatefulSet) error {
	pods, err := s.podsOf(ctx, set)
	if err != nil {
		return err
	}
	previous := set.Status.DeepCopy()
	status := &set.Status
	status.ObservedGeneration, status.UpdateRevision = set.Generation, revision(set)
	if status.CurrentRevision == "" {
		status.CurrentRevision = status.UpdateRevision // with the OnDelete strategy, CurrentRevision is set once and never changes
	}
	status.Replicas, status.ReadyReplicas, status.AvailableReplicas, status.UpdatedReplicas, status.CurrentReplicas = 0, 0, 0, 0, 0
	for i := range pods {
		status.Replicas++
		if isPodReady(&pods[i]) {
			status.ReadyReplicas++
			status.AvailableReplicas++
		}
		if pods[i].Labels[appsv1.ControllerRevisionHashLabelKey] == status.UpdateRevision {
			status.UpdatedReplicas++
		} else {
			status.CurrentReplicas++
		}
	}
	if equality.Semantic.DeepEqual(previous, status) {
		return nil
	}
	return s.client.Status().Update(ctx, set)
}

func revision(set *appsv1.StatefulSet) string {
	template, err := json.Marshal(set.Spec.Template)
	if err != nil {
		panic(fmt.Sprintf("invariant: a pod template from the API server is JSON: %v", err))
	}
	sum := sha256.Sum256(template)
	return set.Name + "-" + hex.EncodeToString(sum[:5])
}

func ordinal(set, pod string) (int, error) {
	rest, _ := strings.CutPrefix(pod, set+"-")
	return strconv.Atoi(rest)
}

func controllerRef(set *appsv1.StatefulSet) metav1.OwnerReference {
	return *metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))
}
