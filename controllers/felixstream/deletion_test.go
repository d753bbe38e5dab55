package felixstream

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/status"
)

// Missing or unreachable brokers must not block the deletion of a FelixStream or its namespace.
func TestDeletionDecision(t *testing.T) {
	silent := &status.StreamProblem{Reason: v1alpha1.ReasonBrokerNotReady, Message: "no broker answers"}
	going := func(b *v1alpha1.FelixBroker) { b.DeletionTimestamp = new(newStream().CreationTimestamp) }
	for _, tc := range []struct {
		name   string
		policy v1alpha1.StreamDeletionPolicy
		since  time.Duration
		broker func(*v1alpha1.FelixBroker)
		none   bool
		silent bool
		want   decisionSummary
	}{
		{name: "retained", policy: v1alpha1.StreamRetain, want: decisionSummary{}},
		{name: "retained, and nobody answers", policy: v1alpha1.StreamRetain, silent: true, want: decisionSummary{}},
		{name: "deleted", want: decisionSummary{call: callDelete, finalizer: true, event: "StreamDeleted"}},
		{name: "deleted with the broker", broker: going, want: decisionSummary{call: callDelete, finalizer: true, event: "StreamDeleted"}},
		{name: "no broker", none: true, want: decisionSummary{event: "StreamLeft"}},
		{name: "the broker sleeps", broker: func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateHibernated }, want: decisionSummary{event: "StreamLeft"}},
		{name: "relays", broker: func(b *v1alpha1.FelixBroker) { b.Spec.Upstream = &v1alpha1.Upstream{} }, want: decisionSummary{}},
		{name: "nobody answers", silent: true, want: decisionSummary{finalizer: true, waits: true, stopped: v1alpha1.ReasonDeleting}},
		{name: "nobody answers for long", silent: true, since: deletionTimeout + time.Second, want: decisionSummary{event: "StreamLeft"}},
		{name: "nobody answers, and the broker goes too", silent: true, broker: going, want: decisionSummary{event: "StreamLeft"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tc.policy == "" {
				tc.policy = v1alpha1.StreamDelete
			}
			s := &snapshot{now: noon, stream: newStream(deleted(tc.policy, tc.since)), broker: newBroker()}
			if tc.broker != nil {
				tc.broker(s.broker)
			}
			if tc.none {
				s.broker = nil
			}
			if tc.silent {
				s.brokerProblem = silent
			}
			d := decideDeletion(s)
			if diff := cmp.Diff(tc.want, summarize(d), cmp.AllowUnexported(decisionSummary{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			if want := ownerOf(s.stream); d.call == callDelete && (d.condition.Owner == nil || *d.condition.Owner != want) {
				t.Errorf("the stream is deleted regardless of its owner: %+v", d.condition)
			}
		})
	}
}

func TestFailedDeletion(t *testing.T) {
	for _, tc := range []struct {
		name string
		code admin.Code
		want decisionSummary
	}{
		{"it is not there", admin.CodeNotFound, decisionSummary{}},
		{"it is another's", admin.CodeConflict, decisionSummary{}},
		{"it goes on by itself", admin.CodeShardUnavailable, decisionSummary{finalizer: true, waits: true, stopped: v1alpha1.ReasonDeleting}},
		{"it is refused", admin.CodeRefused, decisionSummary{finalizer: true, waits: true, stopped: v1alpha1.ReasonDeleting}},
	} {
		s := &snapshot{now: noon, stream: newStream(deleted(v1alpha1.StreamDelete, 0)), broker: newBroker()}
		got := handleCallError(s, decideDeletion(s), classifyError(s.broker, &admin.Error{Code: tc.code, Message: "m"}))
		if diff := cmp.Diff(tc.want, summarize(got), cmp.AllowUnexported(decisionSummary{})); diff != "" {
			t.Errorf("%s (-want +got)\n%s", tc.name, diff)
		}
	}
}
