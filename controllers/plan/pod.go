package plan

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// PodOf converts a Kubernetes pod. It returns false if the name does not end in a StatefulSet ordinal.
func PodOf(pod *corev1.Pod) (Pod, bool) {
	_, ordinal, ok := splitPodName(pod.Name)
	if !ok {
		return Pod{}, false
	}
	p := Pod{
		Name: pod.Name, UID: string(pod.UID), Ordinal: ordinal,
		Revision: pod.Labels[appsv1.ControllerRevisionHashLabelKey],
		Created:  pod.CreationTimestamp.Time, Since: pod.CreationTimestamp.Time,
		Host: pod.Spec.NodeName,
	}
	if pod.DeletionTimestamp != nil {
		p.Terminating = pod.DeletionTimestamp.Time
	}
	for _, c := range pod.Status.Conditions {
		switch {
		case c.Type == corev1.PodReady:
			p.Ready = c.Status == corev1.ConditionTrue
			if c.LastTransitionTime.After(p.Since) {
				p.Since = c.LastTransitionTime.Time
			}
		case c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse && c.Reason == corev1.PodReasonUnschedulable:
			p.Unplaced = true
			p.Stuck = "unschedulable: " + c.Message
		}
	}
	if p.Ready || p.Unplaced {
		return p, true
	}
	if pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded {
		p.Stuck = "terminated: " + firstNonEmpty(pod.Status.Message, pod.Status.Reason, string(pod.Status.Phase))
		return p, true
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if cause := containerStuckReason(&c); cause != "" {
			p.Stuck = fmt.Sprintf("container %s: %s", c.Name, cause)
			break
		}
	}
	return p, true
}

// stuckReasons lists the container waiting reasons that do not resolve automatically.
var stuckReasons = []string{
	reasonCrashLoop, "ImagePullBackOff", "ErrImagePull", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError",
	"CreateContainerConfigError", "CreateContainerError", "RunContainerError", "PreStartHookError", "PostStartHookError",
}

const reasonCrashLoop = "CrashLoopBackOff"

// An unready container counts as crash-looping, even while it is running, if it has restarted at least
// crashLoopRestarts times and its last run was shorter than crashLoopMaxRunTime.
const (
	crashLoopRestarts   = 3
	crashLoopMaxRunTime = time.Minute
)

func containerStuckReason(c *corev1.ContainerStatus) string {
	last := c.LastTerminationState.Terminated
	switch {
	case c.State.Waiting != nil && slices.Contains(stuckReasons, c.State.Waiting.Reason):
		return c.State.Waiting.Reason + detailSuffix(firstNonEmpty(terminationMessage(last), c.State.Waiting.Message))
	case !c.Ready && last != nil && c.RestartCount >= crashLoopRestarts && last.FinishedAt.Sub(last.StartedAt.Time) < crashLoopMaxRunTime:
		// Use the same text as for a waiting container, so that the status does not change on every restart.
		return reasonCrashLoop + detailSuffix(terminationMessage(last))
	}
	return ""
}

// terminationMessage returns a terminated container's message or exit code, or "" if t is nil.
func terminationMessage(t *corev1.ContainerStateTerminated) string {
	if t == nil {
		return ""
	}
	return firstNonEmpty(t.Message, fmt.Sprintf("exit code %d (%s)", t.ExitCode, t.Reason))
}

func detailSuffix(text string) string {
	const maxRunes = 200
	if text == "" {
		return ""
	}
	if runes := []rune(text); len(runes) > maxRunes {
		text = string(runes[len(runes)-maxRunes:]) // keep the end of the message, which usually has the cause
	}
	return ": " + text
}

func firstNonEmpty(texts ...string) string {
	for _, t := range texts {
		if t != "" {
			return t
		}
	}
	return ""
}
