package felixstream

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/status"
)

// decisionSummary is the part of a decision that the tests compare.
type decisionSummary struct {
	call      call
	finalizer bool
	stopped   string // reason
	settings  string // reason
	event     string // reason
	waits     bool
}

func summarize(d decision) decisionSummary {
	out := decisionSummary{call: d.call, finalizer: d.needsFinalizer, waits: d.retry}
	if d.blockingProblem != nil {
		out.stopped = d.blockingProblem.Reason
	}
	if d.settingsProblem != nil {
		out.settings = d.settingsProblem.Reason
	}
	if d.event != nil {
		out.event = d.event.reason
	}
	return out
}

func TestDecide(t *testing.T) {
	silent := &status.StreamProblem{Reason: v1alpha1.ReasonBrokerNotReady, Message: "no broker answers"}
	report := func(s *v1alpha1.FelixStream) { s.Spec.DriftPolicy = v1alpha1.DriftReport }
	adopt := func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt }
	applied := func(s *v1alpha1.FelixStream) { s.Status.Applied, s.Status.StreamID = specHash(desiredSpec(s)), "i" }
	memory := func(s *v1alpha1.FelixStream) { s.Spec.Durability = v1alpha1.DurabilityMemory }
	rejects := func(s *v1alpha1.FelixStream) {
		s.Spec.Durability, s.Spec.Retention.OnFull = v1alpha1.DurabilityPostgres, v1alpha1.RetentionRejectNew
	}
	bounded := func(s *admin.Stream) { s.Spec.Retention.MaxBytes = 1 }
	unbounded := func(s *admin.Stream) {
		s.Spec.Retention, s.Spec.Queue, s.Spec.TailBytes = admin.Retention{}, admin.Queue{}, 0
	}
	sharded := func(s *admin.Stream) { s.Spec.Shards = 9 }
	nobodys := ownedBy(admin.Owner{})
	earlier := ownedBy(admin.Owner{Namespace: "team", Name: "orders", UID: "earlier"})
	another := ownedBy(admin.Owner{Namespace: "team", Name: "another", UID: "another"})
	type edits = []func(*v1alpha1.FelixStream)
	for _, tc := range []struct {
		name   string
		stream edits
		broker func(*v1alpha1.FelixBroker)
		none   bool // no broker
		actual []func(*admin.Stream)
		absent bool // no stream
		rival  func(*v1alpha1.FelixStream)
		silent bool
		want   decisionSummary
	}{
		{name: "it is not there", absent: true, want: decisionSummary{call: callCreate, event: "StreamCreated"}},
		{
			name: "it is not there, and is to go with the object", absent: true,
			stream: edits{func(s *v1alpha1.FelixStream) { s.Spec.DeletionPolicy = v1alpha1.StreamDelete }},
			want:   decisionSummary{call: callCreate, event: "StreamCreated", finalizer: true},
		},
		{name: "it is gone", stream: edits{applied}, absent: true, want: decisionSummary{call: callCreate, event: "StreamRecreated"}},
		{name: "it is gone, which is reported", stream: edits{applied, report}, absent: true, want: decisionSummary{stopped: v1alpha1.ReasonDrifted}},
		{name: "it is as it should be", want: decisionSummary{}},
		// A spec change must be applied or reported, never ignored.
		{name: "the spec has changed", stream: edits{full}, actual: []func(*admin.Stream){unbounded}, want: decisionSummary{call: callUpdate, event: "StreamChanged"}},
		{name: "the spec has changed, and drift is reported", stream: edits{full, report}, actual: []func(*admin.Stream){unbounded}, want: decisionSummary{call: callUpdate, event: "StreamChanged"}},
		{name: "it was changed by hand", stream: edits{applied}, actual: []func(*admin.Stream){bounded}, want: decisionSummary{call: callUpdate, event: "DriftCorrected"}},
		{name: "it was changed by hand, which is reported", stream: edits{applied, report}, actual: []func(*admin.Stream){bounded}, want: decisionSummary{settings: v1alpha1.ReasonDrifted}},
		{name: "it has too many shards", actual: []func(*admin.Stream){sharded}, want: decisionSummary{}},
		{name: "it has too many shards and too few bytes", actual: []func(*admin.Stream){sharded, bounded}, want: decisionSummary{call: callUpdate, event: "StreamChanged"}},
		// Ownership.
		{name: "it was there before", actual: []func(*admin.Stream){nobodys}, want: decisionSummary{stopped: v1alpha1.ReasonAlreadyExists}},
		{name: "it was there before, and is adopted", stream: edits{adopt}, actual: []func(*admin.Stream){nobodys}, want: decisionSummary{call: callUpdate, event: "StreamAdopted"}},
		{name: "it is another's", actual: []func(*admin.Stream){another}, want: decisionSummary{stopped: v1alpha1.ReasonAlreadyExists}},
		{name: "it is another's who is gone, and is adopted", stream: edits{adopt}, actual: []func(*admin.Stream){another}, want: decisionSummary{call: callUpdate, event: "StreamAdopted"}},
		{name: "it was left by an object of this name", actual: []func(*admin.Stream){earlier}, want: decisionSummary{call: callUpdate, event: "StreamAdopted"}},
		{name: "it cannot be adopted", stream: edits{adopt, memory}, actual: []func(*admin.Stream){nobodys, func(s *admin.Stream) { s.Spec.Durability = "Quorum" }}, want: decisionSummary{stopped: v1alpha1.ReasonAlreadyExists}},
		{name: "it is adopted by one who asks too much", stream: edits{adopt, rejects}, actual: []func(*admin.Stream){nobodys}, want: decisionSummary{stopped: v1alpha1.ReasonNotSupported}},
		// Only the oldest FelixStream with a given stream name may manage the stream.
		{name: "an older one has it", absent: true, rival: withObjectName("older", time.Hour), want: decisionSummary{stopped: v1alpha1.ReasonNameConflict}},
		{name: "an older one has it, and this one would adopt", stream: edits{adopt}, actual: []func(*admin.Stream){another}, rival: withObjectName("another", time.Hour), want: decisionSummary{stopped: v1alpha1.ReasonNameConflict}},
		{name: "a younger one wants it", absent: true, rival: withObjectName("younger", -time.Hour), want: decisionSummary{call: callCreate, event: "StreamCreated"}},
		// A missing or unavailable FelixBroker is reported in a condition.
		{name: "no broker", none: true, want: decisionSummary{stopped: v1alpha1.ReasonBrokerNotFound}},
		{name: "the broker sleeps", broker: func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StateHibernated }, want: decisionSummary{stopped: v1alpha1.ReasonHibernated}},
		{name: "the broker is paused", broker: func(b *v1alpha1.FelixBroker) { b.Spec.State = v1alpha1.StatePaused }, absent: true, want: decisionSummary{call: callCreate, event: "StreamCreated"}},
		{name: "nobody answers", silent: true, absent: true, want: decisionSummary{stopped: v1alpha1.ReasonBrokerNotReady, waits: true}},
		{name: "the broker goes", broker: func(b *v1alpha1.FelixBroker) { b.DeletionTimestamp = new(newStream().CreationTimestamp) }, absent: true, want: decisionSummary{stopped: v1alpha1.ReasonBrokerNotReady}},
		// An unsupported setting must be reported, never ignored.
		{name: "RejectNew in a database", stream: edits{rejects}, absent: true, want: decisionSummary{stopped: v1alpha1.ReasonNotSupported}},
		{name: "RejectNew of a stream in a database that is there", stream: edits{rejects}, want: decisionSummary{settings: v1alpha1.ReasonNotSupported}},
		{name: "relays", broker: func(b *v1alpha1.FelixBroker) { b.Spec.Upstream = &v1alpha1.Upstream{} }, want: decisionSummary{stopped: v1alpha1.ReasonNotSupported}},
		{name: "no volumes", broker: func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }, absent: true, want: decisionSummary{stopped: v1alpha1.ReasonNeedsStorage}},
		{name: "in memory, no volumes", stream: edits{memory}, broker: func(b *v1alpha1.FelixBroker) { b.Spec.Storage = nil }, absent: true, want: decisionSummary{call: callCreate, event: "StreamCreated"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := &snapshot{now: noon, stream: newStream(tc.stream...), broker: newBroker()}
			if tc.broker != nil {
				tc.broker(s.broker)
			}
			if tc.none {
				s.broker = nil
			}
			if !tc.absent {
				s.actual = clusterStream(s.stream, tc.actual...)
			}
			s.contenders = append(s.contenders, *s.stream)
			if tc.rival != nil {
				s.contenders = append(s.contenders, *newStream(tc.rival))
			}
			if tc.silent {
				s.brokerProblem = silent
			}
			if diff := cmp.Diff(tc.want, summarize(decide(s)), cmp.AllowUnexported(decisionSummary{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func TestStreamChangesAreConditional(t *testing.T) {
	s := &snapshot{now: noon, stream: newStream(full, func(s *v1alpha1.FelixStream) { s.Spec.AdoptionPolicy = v1alpha1.AdoptionAdopt }), broker: newBroker()}
	s.contenders = []v1alpha1.FelixStream{*s.stream}
	me := ownerOf(s.stream)
	s.actual = clusterStream(s.stream, func(a *admin.Stream) { a.Spec.TailBytes = 1 })
	got := decide(s).change
	want := admin.StreamChange{TailBytes: new(int64(16 << 20)), If: admin.StreamCondition{Incarnation: "i", Owner: &me}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("a correction (-want +got)\n%s", diff)
	}
	s.actual = clusterStream(s.stream, ownedBy(admin.Owner{}))
	got = decide(s).change
	want = admin.StreamChange{Owner: &me, If: admin.StreamCondition{Incarnation: "i", Owner: &admin.Owner{}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("an adoption (-want +got)\n%s", diff)
	}
}

// Only the oldest FelixStream with a given stream name may manage the stream.
func TestConflictNamesOldestStream(t *testing.T) {
	s := &snapshot{now: noon, stream: newStream(), broker: newBroker()}
	s.contenders = []v1alpha1.FelixStream{*s.stream, *newStream(withObjectName("older", time.Hour)), *newStream(withObjectName("oldest", 2*time.Hour))}
	if got := decide(s).blockingProblem; !strings.Contains(got.Message, "FelixStream oldest ") || !strings.Contains(got.Message, "team/default/orders") {
		t.Errorf("got %q", got.Message)
	}
}

func TestStreamWaitsForRestore(t *testing.T) {
	s := &snapshot{stream: newStream(), broker: newBroker()}
	expect := func(want decisionSummary) {
		t.Helper()
		if got := summarize(decide(s)); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	s.broker.Spec.Restore = &v1alpha1.Restore{}
	expect(decisionSummary{stopped: v1alpha1.ReasonRestoring, waits: true})
	s.broker.Status.Restore = &v1alpha1.OperationStatus{Phase: v1alpha1.OperationCompleted}
	s.actual = clusterStream(s.stream, func(a *admin.Stream) { a.Spec.Owner.UID, a.Restore.Pending = "old", true })
	expect(decisionSummary{stopped: v1alpha1.ReasonRestoring, waits: true})
	s.actual.Restore.Pending = false
	expect(decisionSummary{call: callUpdate, event: "StreamAdopted"})
}
