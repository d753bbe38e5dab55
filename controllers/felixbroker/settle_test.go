package felixbroker

import (
	"context"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/fleet"
	"felix.dev/felix/internal/testkit"
)

// electingCluster has no leader for its first reads.
type electingCluster struct {
	fleet.Cluster
	leaderless, reads int
	up                bool
}

func (c *electingCluster) ClusterStatus(context.Context) (admin.ClusterStatus, error) {
	g := admin.ClusterGroup{Group: 1, Members: []admin.ClusterMember{{Voter: true, Up: c.up, CaughtUp: true}}}
	if c.reads++; c.reads > c.leaderless {
		g.Leader = "felix-0"
	}
	return admin.ClusterStatus{Groups: []admin.ClusterGroup{g}}, nil
}

func TestHealthyClusterIsReadAgainDuringALeaderChange(t *testing.T) {
	for name, c := range map[string]struct {
		cluster electingCluster
		healthy metav1.ConditionStatus
		reads   int
		leader  string
	}{
		"steady":            {electingCluster{up: true}, metav1.ConditionTrue, 1, "felix-0"},
		"transfer":          {electingCluster{up: true, leaderless: 2}, metav1.ConditionTrue, 3, "felix-0"},
		"no election":       {electingCluster{up: true, leaderless: 99}, metav1.ConditionTrue, maxSettleRetries + 1, ""},
		"broker down":       {electingCluster{leaderless: 2}, metav1.ConditionTrue, 1, ""},
		"already unhealthy": {electingCluster{up: true, leaderless: 2}, metav1.ConditionFalse, 1, ""},
	} {
		b := &v1alpha1.FelixBroker{}
		b.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionHealthy, Status: c.healthy}}
		r := &Reconciler{cfg: Config{PollInterval: time.Millisecond}}
		got, err := r.settledStatus(t.Context(), b, &c.cluster)
		testkit.Must(t, err)
		if got.Groups[0].Leader != c.leader || c.cluster.reads != c.reads {
			t.Errorf("%s: leader %q after %d reads, want %q after %d", name, got.Groups[0].Leader, c.cluster.reads, c.leader, c.reads)
		}
	}
}
