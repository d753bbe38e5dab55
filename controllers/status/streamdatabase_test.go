package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

// postgresStream returns a Postgres stream, which has no owner and no leader.
func postgresStream(k admin.Shard) *admin.Stream {
	return &admin.Stream{Incarnation: "i", Spec: admin.StreamSpec{Durability: "Postgres"}, Shards: []admin.Shard{k}}
}

func TestPostgresStreamConditions(t *testing.T) {
	away := admin.Shard{Error: "its database cannot be used since 2026-11-30T12:00:00Z, ...", Detail: "read tcp 10.1.2.3:40123->10.0.0.7:5432: connection refused"}
	for _, tc := range []struct {
		name string
		o    StreamObservation
		want string // Ready InSync ConfigApplied Placed DatabaseReachable Supported
	}{
		{
			"well",
			StreamObservation{Actual: postgresStream(admin.Shard{NextOffset: 3}), Replicas: 1},
			"True/Serving True/AsExpected True/Applied True/Placed True/AsExpected True/AsExpected",
		},
		{
			"away",
			StreamObservation{Actual: postgresStream(away), Replicas: 1},
			"False/DatabaseUnreachable True/AsExpected True/Applied True/Placed False/DatabaseUnreachable True/AsExpected",
		},
		{
			"the Secret is gone",
			StreamObservation{
				Actual: postgresStream(admin.Shard{}), Replicas: 1, Settings: &StreamProblem{Reason: v1alpha1.ReasonSecretNotFound, Message: "m"},
			},
			"True/Serving True/AsExpected False/SecretNotFound True/Placed True/AsExpected True/AsExpected",
		},
		{
			"not made",
			StreamObservation{Stopped: &StreamProblem{Reason: v1alpha1.ReasonSecretNotFound, Message: "m"}},
			"False/SecretNotFound Unknown/SecretNotFound Unknown/SecretNotFound Unknown/SecretNotFound Unknown/SecretNotFound True/AsExpected",
		},
	} {
		tc.o.Now = streamNow
		s := newStream()
		s.Spec.Durability = v1alpha1.DurabilityPostgres
		var got, types []string
		for _, c := range StreamConditions(s, tc.o) {
			if !isConvergence(c.Type) && c.Type != v1alpha1.ConditionMatchesSpec {
				got = append(got, string(c.Status)+"/"+c.Reason)
			}
			types = append(types, c.Type)
			if !slices.Contains(v1alpha1.Reasons(), c.Reason) {
				t.Errorf("%s: reason %s", tc.name, c.Reason)
			}
			// The message omits the start time, which differs between brokers, and the local port.
			if strings.Contains(c.Message, "12:00") || strings.Contains(c.Message, "40123") {
				t.Errorf("%s: %s: %q", tc.name, c.Type, c.Message)
			}
		}
		if diff := cmp.Diff(strings.Fields(tc.want), got); diff != "" {
			t.Errorf("%s (-want +got)\n%s", tc.name, diff)
		}
		all := slices.DeleteFunc(v1alpha1.StreamConditions(), func(kind string) bool { return kind == v1alpha1.ConditionGroupsApplied })
		if diff := cmp.Diff(all, types); diff != "" {
			t.Errorf("%s: types (-want +got)\n%s", tc.name, diff)
		}
	}
}

// If a rotated password does not work, brokers keep using the previous one and the condition reports it.
func TestDatabaseNoteIsReported(t *testing.T) {
	s := newStream()
	s.Spec.Durability = v1alpha1.DurabilityPostgres
	for _, c := range StreamConditions(s, StreamObservation{Now: streamNow, Actual: postgresStream(admin.Shard{Note: "what the file says now cannot be used"})}) {
		if c.Type == v1alpha1.ConditionDatabaseReachable && (c.Status != "True" || c.Message != "what the file says now cannot be used") {
			t.Errorf("got %+v", c)
		}
	}
}

func TestPostgresStreamNeedsNoLeader(t *testing.T) {
	s := newStream()
	s.Spec.Durability = v1alpha1.DurabilityPostgres
	for errText, led := range map[string]int32{"": 1, "away": 0} {
		got := Stream(s, StreamObservation{Now: streamNow, Actual: postgresStream(admin.Shard{Error: errText}), Replicas: 1})
		if got.ShardSummary.Led != led || got.ReplicationFactor != 0 {
			t.Errorf("%q: got %+v", errText, got.ShardSummary)
		}
	}
}
