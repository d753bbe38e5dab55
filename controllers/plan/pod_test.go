package plan

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestPodOf(t *testing.T) {
	at := func(minutes int) metav1.Time {
		return metav1.NewTime(time.Date(2026, 11, 30, 21, minutes, 0, 0, time.UTC))
	}
	waiting := func(reason, message string) corev1.ContainerStatus {
		return corev1.ContainerStatus{Name: "felix", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}}
	}
	ended := func(restarts int32, ran time.Duration) corev1.ContainerStatus {
		return corev1.ContainerStatus{Name: "felix", RestartCount: restarts, LastTerminationState: corev1.ContainerState{
			Terminated: &corev1.ContainerStateTerminated{
				ExitCode: 1, Reason: "Error", StartedAt: at(1), FinishedAt: metav1.NewTime(at(1).Add(ran)),
			},
		}}
	}
	tests := []struct {
		name   string
		change func(*corev1.Pod)
		want   func(*Pod)
	}{
		{"new", nil, nil},
		{"ready", func(p *corev1.Pod) {
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: at(3)}}
		}, func(p *Pod) { p.Ready, p.Since = true, at(3).Time }},
		{"going", func(p *corev1.Pod) { p.DeletionTimestamp = new(at(7)) }, func(p *Pod) { p.Terminating = at(7).Time }},
		{"no machine", func(p *corev1.Pod) {
			p.Status.Conditions = []corev1.PodCondition{{
				Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: "0/3 nodes",
			}}
		}, func(p *Pod) { p.Unplaced, p.Stuck = true, "unschedulable: 0/3 nodes" }},
		{"its image is being fetched", func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{waiting("ContainerCreating", "")}
		}, nil},
		{"its image cannot be fetched", func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{waiting("ImagePullBackOff", "not found")}
		}, func(p *Pod) { p.Stuck = "container felix: ImagePullBackOff: not found" }},
		{"an init container cannot run", func(p *corev1.Pod) {
			p.Status.InitContainerStatuses = []corev1.ContainerStatus{waiting("CreateContainerConfigError", "no secret")}
		}, func(p *Pod) { p.Stuck = "container felix: CreateContainerConfigError: no secret" }},
		{"it crash-loops", func(p *corev1.Pod) {
			s := ended(4, time.Second)
			s.State = waiting("CrashLoopBackOff", "back-off 40s").State
			p.Status.ContainerStatuses = []corev1.ContainerStatus{s}
		}, func(p *Pod) { p.Stuck = "container felix: CrashLoopBackOff: exit code 1 (Error)" }},
		{"it crash-loops, and runs at the moment", func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{ended(4, time.Second)}
		}, func(p *Pod) { p.Stuck = "container felix: CrashLoopBackOff: exit code 1 (Error)" }},
		{"it has crashed once", func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{ended(1, time.Second)}
		}, nil},
		{"it has crashed now and then", func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{ended(9, time.Hour)}
		}, nil},
		{
			"it was evicted", func(p *corev1.Pod) { p.Status.Phase, p.Status.Reason = corev1.PodFailed, "Evicted" },
			func(p *Pod) { p.Stuck = "terminated: Evicted" },
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			pod := &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Name: "felix-a-12", UID: "u", CreationTimestamp: at(0), Labels: map[string]string{"controller-revision-hash": "felix-a-77"}},
				Spec:       corev1.PodSpec{NodeName: "n1"},
			}
			want := Pod{Name: "felix-a-12", UID: "u", Ordinal: 12, Revision: "felix-a-77", Created: at(0).Time, Since: at(0).Time, Host: "n1"}
			if test.change != nil {
				test.change(pod)
			}
			if test.want != nil {
				test.want(&want)
			}
			got, ok := PodOf(pod)
			if diff := cmp.Diff(want, got); !ok || diff != "" {
				t.Errorf("%t %s", ok, diff)
			}
		})
	}
	for _, name := range []string{"felix", "-1", "felix-", "felix-01", "felix-x", "felix-99999999999"} {
		if p, ok := PodOf(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}}); ok {
			t.Errorf("%s is taken for pod %d of a StatefulSet", name, p.Ordinal)
		}
	}
}
