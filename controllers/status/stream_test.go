package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

var streamNow = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

func newStream() *v1alpha1.FelixStream {
	s := &v1alpha1.FelixStream{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "orders", Generation: 7}}
	s.Default()
	return s
}

// quorum returns a healthy Quorum stream with n shards.
func quorum(n int, edits ...func(*admin.Stream)) *admin.Stream {
	s := &admin.Stream{Incarnation: "i"}
	for i := range n {
		nodes := []string{"b-2", "b-0", "b-1"}
		s.Shards = append(s.Shards, admin.Shard{
			Shard: uint32(i), Group: 1, Leader: "b-0", Replicas: nodes, InSync: slices.Clone(nodes), OldestOffset: 5, NextOffset: 10, LogBytes: 100,
		})
	}
	for _, edit := range edits {
		edit(s)
	}
	return s
}

func TestStreamConditions(t *testing.T) {
	problem := &StreamProblem{Reason: v1alpha1.ReasonDrifted, Message: "m"}
	stopped := &StreamProblem{Reason: v1alpha1.ReasonNameConflict, Message: "m"}
	first := func(edit func(*admin.Shard)) func(*admin.Stream) {
		return func(s *admin.Stream) { edit(&s.Shards[0]) }
	}
	for _, tc := range []struct {
		name string
		o    StreamObservation
		want string // Ready InSync ConfigApplied Placed Supported
	}{
		{
			"well",
			StreamObservation{Actual: quorum(2), Replicas: 3},
			"True/Serving True/AsExpected True/Applied True/Placed True/AsExpected",
		},
		{
			"of one owner",
			StreamObservation{Replicas: 1, Actual: quorum(1, first(func(k *admin.Shard) {
				*k = admin.Shard{Owner: "b-0", Replicas: []string{"b-0"}, InSync: []string{"b-0"}}
			}))},
			"True/Serving True/AsExpected True/Applied True/Placed True/AsExpected",
		},
		{
			"stopped",
			StreamObservation{Stopped: stopped},
			"False/NameConflict Unknown/NameConflict Unknown/NameConflict Unknown/NameConflict True/AsExpected",
		},
		{
			"not there",
			StreamObservation{},
			"False/NotCreated Unknown/NotCreated Unknown/NotCreated Unknown/NotCreated True/AsExpected",
		},
		{
			"not supported",
			StreamObservation{Stopped: stopped, Unsupported: &StreamProblem{Reason: v1alpha1.ReasonNotSupported}},
			"False/NameConflict Unknown/NameConflict Unknown/NameConflict Unknown/NameConflict False/NotSupported",
		},
		{
			"other settings",
			StreamObservation{Actual: quorum(2), Replicas: 3, Settings: problem},
			"True/Serving True/AsExpected False/Drifted True/Placed True/AsExpected",
		},
		{
			"a replica is behind",
			StreamObservation{Replicas: 3, Actual: quorum(2, first(func(k *admin.Shard) { k.InSync = k.InSync[:2] }))},
			"True/Serving False/UnderReplicated True/Applied True/Placed True/AsExpected",
		},
		{
			"nobody leads",
			StreamObservation{Replicas: 3, Actual: quorum(2, first(func(k *admin.Shard) { k.Leader = "" }))},
			"False/NoLeader True/AsExpected True/Applied True/Placed True/AsExpected",
		},
		{
			"a shard is in trouble",
			StreamObservation{Replicas: 3, Actual: quorum(2, first(func(k *admin.Shard) { k.Error = "the log is corrupt" }))},
			"False/NoLeader False/UnderReplicated True/Applied True/Placed True/AsExpected",
		},
		{
			"replicas are being added",
			StreamObservation{Replicas: 5, Actual: quorum(2)},
			"True/Serving True/AsExpected True/Applied False/Moving True/AsExpected",
		},
		{
			"it moves",
			StreamObservation{Replicas: 1, Actual: quorum(1, first(func(k *admin.Shard) {
				*k = admin.Shard{Owner: "b-0", Moving: "b-1"}
			}))},
			"True/Serving True/AsExpected True/Applied False/Moving True/AsExpected",
		},
	} {
		tc.o.Now = streamNow
		var got, types []string
		for _, c := range StreamConditions(newStream(), tc.o) {
			if !isConvergence(c.Type) && c.Type != v1alpha1.ConditionMatchesSpec {
				got = append(got, string(c.Status)+"/"+c.Reason)
			}
			types = append(types, c.Type)
			if c.ObservedGeneration != 7 || !slices.Contains(v1alpha1.Reasons(), c.Reason) {
				t.Errorf("%s: got %+v", tc.name, c)
			}
		}
		all := slices.DeleteFunc(v1alpha1.StreamConditions(), func(kind string) bool {
			return kind == v1alpha1.ConditionDatabaseReachable || kind == v1alpha1.ConditionGroupsApplied
		})
		if diff := cmp.Diff(all, types); diff != "" {
			t.Errorf("%s: types (-want +got)\n%s", tc.name, diff)
		}
		if diff := cmp.Diff(strings.Fields(tc.want), got); diff != "" {
			t.Errorf("%s (-want +got)\n%s", tc.name, diff)
		}
	}
}

// An unchanged state must cause no writes.
func TestStreamTransitionTimes(t *testing.T) {
	s := newStream()
	o := StreamObservation{Now: streamNow, Actual: quorum(1), Replicas: 3}
	s.Status = Stream(s, o)
	o.Now = streamNow.Add(time.Hour)
	same := Stream(s, o)
	if !SameStream(&s.Status, &same) {
		t.Error(cmp.Diff(s.Status, same))
	}
	o.Stopped = &StreamProblem{Reason: v1alpha1.ReasonBrokerNotReady, Message: "m"}
	for _, c := range Stream(s, o).Conditions {
		moved := !c.LastTransitionTime.Time.Equal(streamNow)
		if want := c.Type != v1alpha1.ConditionSupported && c.Type != v1alpha1.ConditionStalled; moved != want {
			t.Errorf("%s: the time has moved: %v", c.Type, moved)
		}
	}
}

func TestStreamStatus(t *testing.T) {
	s := newStream()
	got := Stream(s, StreamObservation{Now: streamNow, Actual: quorum(100), Replicas: 3, Applied: "h"})
	if len(got.Shards) != v1alpha1.MaxShardStatuses || got.Bytes.Value() != 10000 {
		t.Errorf("got %d shards of %s", len(got.Shards), got.Bytes)
	}
	want := v1alpha1.ShardStatus{
		Shard: 1, Leader: "b-0", Replicas: []string{"b-0", "b-1", "b-2"}, InSync: 3, FirstSeq: 5, LastSeq: 9, Bytes: 100,
	}
	if diff := cmp.Diff(want, got.Shards[1]); diff != "" {
		t.Errorf("shard (-want +got)\n%s", diff)
	}
	if diff := cmp.Diff(&v1alpha1.ShardSummary{Total: 100, Led: 100, InSync: 100}, got.ShardSummary); diff != "" {
		t.Errorf("summary (-want +got)\n%s", diff)
	}
	if got.StreamID != "i" || got.WireName != "team/default/orders" || got.ReplicationFactor != 3 || got.ObservedGeneration != 7 || got.Applied != "h" {
		t.Errorf("got %+v", got)
	}
	// Values that are currently unknown keep their last reported value.
	s.Status = got
	silent := Stream(s, StreamObservation{Now: streamNow, Stopped: &StreamProblem{Reason: v1alpha1.ReasonBrokerNotReady}})
	if silent.StreamID != "i" || len(silent.Shards) != v1alpha1.MaxShardStatuses || silent.Applied != "h" {
		t.Errorf("got %+v", silent)
	}
}

func TestSameButNumbers(t *testing.T) {
	s := newStream()
	status := func(edit func(*admin.Shard)) *v1alpha1.FelixStreamStatus {
		out := Stream(s, StreamObservation{Now: streamNow, Replicas: 3, Actual: quorum(2, func(a *admin.Stream) { edit(&a.Shards[1]) })})
		return &out
	}
	base := status(func(*admin.Shard) {})
	numbers := status(func(k *admin.Shard) { k.LogBytes, k.NextOffset, k.OldestOffset = 1, 20, 15 })
	more := status(func(k *admin.Shard) { k.Leader = "b-1" })
	if SameStream(base, numbers) || !SameButNumbers(base, numbers) {
		t.Error("numbers are taken for more")
	}
	if SameButNumbers(base, more) {
		t.Error("another leader is taken for a number")
	}
}

func TestLongMessagesAreClipped(t *testing.T) {
	long := &StreamProblem{Reason: v1alpha1.ReasonFailed, Message: strings.Repeat("ß\n", 20000)}
	for _, c := range StreamConditions(newStream(), StreamObservation{Now: streamNow, Stopped: long}) {
		if len(c.Message) > 32768 || strings.Contains(c.Message, "\n") {
			t.Errorf("%s: a message of %d bytes", c.Type, len(c.Message))
		}
	}
}

func TestSizeIsUnsetWhileAShardIsUnreported(t *testing.T) {
	for name, tc := range map[string]struct {
		shard admin.Shard
		want  string
	}{
		"unreported":                   {admin.Shard{Error: "down"}, "<nil>"},
		"reported with an error":       {admin.Shard{Error: "disk full", NextOffset: 1, LogBytes: 20}, "120"},
		"empty with a faulty follower": {admin.Shard{Error: "disk full", Reason: admin.ReasonFollowerFault}, "100"},
	} {
		var status v1alpha1.FelixStreamStatus
		setShardStatus(&status, quorum(2))
		setShardStatus(&status, quorum(2, func(s *admin.Stream) { s.Shards[1] = tc.shard }))
		if got := status.Bytes.String(); got != tc.want {
			t.Errorf("status.bytes with a shard that is %s: got %s, want %s", name, got, tc.want)
		}
	}
}
