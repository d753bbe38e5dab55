package status

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
)

func TestHealthyNamesTheBrokerAndTheCause(t *testing.T) {
	const cause = "the cause"
	for name, c := range map[string]struct {
		change func(*Observation)
		reason string
	}{
		"unreadable shard": {facts(func(f *admin.BrokerFacts) { f.Shards = &admin.ShardHealth{Unreadable: 1, Problem: cause} }), v1alpha1.ReasonShardUnavailable},
		"poisoned shard":   {facts(func(f *admin.BrokerFacts) { f.Shards = &admin.ShardHealth{Poisoned: 1, Problem: cause} }), v1alpha1.ReasonShardUnavailable},
		"unloaded shard":   {facts(func(f *admin.BrokerFacts) { f.Shards = &admin.ShardHealth{Unloaded: 1, Problem: cause} }), v1alpha1.ReasonInsufficientMemory},
		"failing task":     {facts(func(f *admin.BrokerFacts) { f.Failing = []admin.FailingTask{{Task: cause}} }), v1alpha1.ReasonBackgroundFailing},
		"stalled replica": {func(o *Observation) {
			o.Cluster.Brokers[0].InSync, o.Cluster.Groups[1].Members[0].State = false, cause
		}, v1alpha1.ReasonBrokerJoining},
	} {
		got := meta.FindStatusCondition(Conditions(broker(), observation(c.change)), v1alpha1.ConditionHealthy)
		if got.Status != isFalse || got.Reason != c.reason || !strings.Contains(got.Message, "events-2") || !strings.Contains(got.Message, cause) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestHealthyDistinguishesAbsentPodsFromLaggingBrokers(t *testing.T) {
	absent := func(o *Observation) { o.StatefulSet.Replicas = 4 }
	lagging := func(o *Observation) { o.Cluster.Brokers[0].InSync = false }
	for _, c := range []struct {
		observed Observation
		want     string
	}{
		{observation(absent), "events-3: no pod yet"},
		{observation(lagging), "events-2: not in sync yet"},
		{observation(absent, lagging), "events-3: no pod yet; events-2: not in sync yet"},
	} {
		if got := meta.FindStatusCondition(Conditions(broker(), c.observed), v1alpha1.ConditionHealthy).Message; got != c.want {
			t.Errorf("Healthy message: got %q, want %q", got, c.want)
		}
	}
}

func TestBrokersAreReadyWhileHibernationIsBlocked(t *testing.T) {
	o := observation(waits(v1alpha1.ConditionProgressing, v1alpha1.ReasonClaimTerminating, true))
	if got := meta.FindStatusCondition(Conditions(broker(hibernates), o), v1alpha1.ConditionReady); got.Status != isTrue {
		t.Errorf("%+v", got)
	}
}

func TestAddedGroupDoesNotAffectReadiness(t *testing.T) {
	o := observation(func(o *Observation) {
		o.Cluster.Groups = append(o.Cluster.Groups, admin.ClusterGroup{Group: 99, Target: []string{"events-0"}, Pending: true})
	})
	conditions := Conditions(broker(), o)
	if !meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionReady) || meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionHealthy) {
		t.Errorf("want Ready but not Healthy: %+v", conditions)
	}
}
