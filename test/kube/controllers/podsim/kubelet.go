package podsim

import (
	"context"
	"errors"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// syncPods schedules and starts pods, updates their readiness, and terminates the deleted ones.
func (s *Sim) syncPods(ctx context.Context) error {
	var all corev1.PodList
	if err := s.client.List(ctx, &all, client.InNamespace(s.namespace)); err != nil {
		return err
	}
	exists := map[string]bool{}
	injected := s.currentFaults()
	var problems []error
	for i := range all.Items {
		pod := &all.Items[i]
		exists[pod.Name] = true
		switch {
		case pod.DeletionTimestamp != nil:
			problems = append(problems, s.terminate(ctx, pod, injected))
		case pod.Spec.NodeName == "":
			problems = append(problems, s.schedule(ctx, pod, injected))
		default:
			problems = append(problems, s.runPod(ctx, pod, injected))
		}
	}
	// A force-deleted pod disappears without terminating, so stop its process here.
	for _, name := range s.runningNames() {
		if !exists[name] {
			s.stopProcess(name)
		}
	}
	return errors.Join(problems...)
}

// schedule binds a pod to a dedicated node once the pod's PVCs are bound.
func (s *Sim) schedule(ctx context.Context, pod *corev1.Pod, injected faults) error {
	if injected.pending[pod.Name] {
		return s.setPodStatus(ctx, pod, corev1.PodPending, corev1.PodCondition{
			Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable,
			Message: "no node has what this pod needs",
		}, nil)
	}
	for _, volume := range pod.Spec.Volumes {
		if volume.PersistentVolumeClaim == nil {
			continue
		}
		var claim corev1.PersistentVolumeClaim
		key := client.ObjectKey{Namespace: pod.Namespace, Name: volume.PersistentVolumeClaim.ClaimName}
		if err := s.client.Get(ctx, key, &claim); err != nil {
			return client.IgnoreNotFound(err)
		}
		if claim.Status.Phase != corev1.ClaimBound {
			return nil
		}
	}
	n := pod.Labels["apps.kubernetes.io/pod-index"]
	return s.client.SubResource("binding").Create(ctx, pod, &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
		Target:     corev1.ObjectReference{Kind: "Node", Name: "node-" + n},
	})
}

// runPod starts a pod's process if necessary and writes its readiness to the pod's status.
func (s *Sim) runPod(ctx context.Context, pod *corev1.Pod, injected faults) error {
	image := ""
	if len(pod.Spec.Containers) > 0 {
		image = pod.Spec.Containers[0].Image
	}
	if injected.badImages[image] {
		return s.setPodStatus(ctx, pod, corev1.PodPending, notReadyCondition("ContainersNotReady"), []corev1.ContainerStatus{{
			Name: pod.Spec.Containers[0].Name, Image: image,
			State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff", Message: "there is no such image"}},
		}})
	}
	s.mu.Lock()
	old, running := s.running[pod.Name]
	s.mu.Unlock()
	if running && old.uid != string(pod.UID) {
		s.stopProcess(pod.Name)
		running = false
	}
	if !running {
		volume, err := s.volumeOf(ctx, pod)
		if err != nil {
			return err
		}
		s.brokers.Start(pod.Name, volume)
	}
	isReady := s.brokers.Ready(pod.Name)
	s.mu.Lock()
	s.running[pod.Name] = process{uid: string(pod.UID), ready: isReady}
	s.mu.Unlock()
	condition := notReadyCondition("ContainersNotReady")
	if isReady {
		condition = corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue}
	}
	return s.setPodStatus(ctx, pod, corev1.PodRunning, condition, []corev1.ContainerStatus{{
		Name: pod.Spec.Containers[0].Name, Image: image, Ready: isReady, Started: new(true),
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: pod.CreationTimestamp}},
	}})
}

// volumeOf returns the UID of the pod's first PVC, or "" if it has none.
func (s *Sim) volumeOf(ctx context.Context, pod *corev1.Pod) (string, error) {
	for _, volume := range pod.Spec.Volumes {
		if volume.PersistentVolumeClaim == nil {
			continue
		}
		var claim corev1.PersistentVolumeClaim
		key := client.ObjectKey{Namespace: pod.Namespace, Name: volume.PersistentVolumeClaim.ClaimName}
		if err := s.client.Get(ctx, key, &claim); err != nil {
			return "", err
		}
		return string(claim.UID), nil
	}
	return "", nil
}

// terminate stops the process of a deleted pod and removes the pod, unless HoldTerminating keeps the pod.
func (s *Sim) terminate(ctx context.Context, pod *corev1.Pod, injected faults) error {
	s.stopProcess(pod.Name)
	if injected.stuck[pod.Name] {
		return s.setPodStatus(ctx, pod, corev1.PodRunning, notReadyCondition("Stuck"), nil)
	}
	err := s.client.Delete(ctx, pod, client.GracePeriodSeconds(0), client.Preconditions{UID: &pod.UID})
	return client.IgnoreNotFound(err)
}

func (s *Sim) stopProcess(pod string) {
	s.mu.Lock()
	_, running := s.running[pod]
	delete(s.running, pod)
	s.mu.Unlock()
	if running {
		s.brokers.Stop(pod)
	}
}

func (s *Sim) runningNames() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := make([]string, 0, len(s.running))
	for name := range s.running {
		names = append(names, name)
	}
	return names
}

// setPodStatus updates a pod's status if its phase or condition has changed.
func (s *Sim) setPodStatus(ctx context.Context, pod *corev1.Pod, phase corev1.PodPhase, condition corev1.PodCondition, containers []corev1.ContainerStatus) error {
	i := slices.IndexFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == condition.Type })
	same := i >= 0 && pod.Status.Conditions[i].Status == condition.Status && pod.Status.Conditions[i].Reason == condition.Reason
	if same && pod.Status.Phase == phase {
		return nil
	}
	condition.LastTransitionTime = metav1.Now()
	if i >= 0 {
		pod.Status.Conditions[i] = condition
	} else {
		pod.Status.Conditions = append(pod.Status.Conditions, condition)
	}
	pod.Status.Phase = phase
	if containers != nil {
		pod.Status.ContainerStatuses = containers
	}
	if phase == corev1.PodRunning && pod.Status.PodIP == "" {
		n, err := strconv.Atoi(pod.Labels["apps.kubernetes.io/pod-index"])
		if err != nil {
			n = 200
		}
		pod.Status.PodIP = "192.0.2." + strconv.Itoa(n+1)
		pod.Status.PodIPs = []corev1.PodIP{{IP: pod.Status.PodIP}}
	}
	return s.client.Status().Update(ctx, pod)
}

func notReadyCondition(reason string) corev1.PodCondition {
	return corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse, Reason: reason}
}

func isPodReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}
