package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/controllers/autoscale"
)

// relayPool turns the observation into that of a relay pool.
func relayPool(o *Observation) {
	o.Cluster.Cluster, o.Cluster.Leader, o.Cluster.Groups = "", "", nil
	for i := range o.Cluster.Brokers {
		m := &o.Cluster.Brokers[i]
		m.Voter, m.Leads, m.Replicas = false, 0, 0
	}
}

func autoscaled(mode v1alpha1.AutoscalingMode) func(*v1alpha1.FelixBroker) {
	return func(b *v1alpha1.FelixBroker) {
		b.Spec.Autoscaling = &v1alpha1.Autoscaling{Mode: mode, MaxReplicas: 9}
		b.Status.TargetReplicas, b.Status.RecommendedReplicas = 6, new(int32(7))
	}
}

func TestScaling(t *testing.T) {
	type told struct {
		Target      int32
		Recommended *int32
		Active      wantCondition
	}
	decided := func(o *Observation) {
		o.Target = new(int32(6))
		o.Scaling = &autoscale.Decision{Target: 5, Recommended: 4, Active: true, Reason: "ScalingDown", Message: "less to do"}
	}
	held := func(o *Observation) {
		o.Target = new(int32(6))
		o.Scaling = &autoscale.Decision{Target: 6, Recommended: 7, Reason: "MetricsMissing", Message: "nothing is known"}
	}
	undecided := func(o *Observation) { o.Target = new(int32(6)) }
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		seen   func(*Observation)
		want   told
	}{
		"off":         {broker(autoscaled(v1alpha1.AutoscalingOff)), func(*Observation) {}, told{3, nil, wantCondition{isFalse, "Off"}}},
		"recommended": {broker(autoscaled(v1alpha1.AutoscalingRecommend)), func(o *Observation) { decided(o); o.Target = nil }, told{3, new(int32(4)), wantCondition{isTrue, "ScalingDown"}}},
		"decided":     {broker(autoscaled(v1alpha1.AutoscalingInternal)), decided, told{5, new(int32(4)), wantCondition{isTrue, "ScalingDown"}}},
		"held":        {broker(autoscaled(v1alpha1.AutoscalingInternal)), held, told{6, new(int32(7)), wantCondition{isFalse, "MetricsMissing"}}},
		"undecided":   {broker(autoscaled(v1alpha1.AutoscalingInternal)), undecided, told{6, new(int32(7)), wantCondition{isUnknown, "Unknown"}}},
		"paused":      {broker(autoscaled(v1alpha1.AutoscalingInternal), withPaused), undecided, told{6, new(int32(7)), wantCondition{isFalse, "Paused"}}},
		"hibernated":  {broker(autoscaled(v1alpha1.AutoscalingInternal), hibernates), undecided, told{0, new(int32(6)), wantCondition{isFalse, "Hibernated"}}},
	} {
		s := Broker(c.broker, observation(c.seen))
		got := told{Target: s.TargetReplicas, Recommended: s.RecommendedReplicas}
		for _, k := range s.Conditions {
			if k.Type == v1alpha1.ConditionAutoscalingActive {
				got.Active = wantCondition{k.Status, k.Reason}
			}
		}
		if diff := cmp.Diff(c.want, got, cmp.AllowUnexported(wantCondition{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// A relay's phase comes from its pod, and a relay has no voting role.
func TestRelaysInTheStatus(t *testing.T) {
	s := Broker(broker(isNew, relays), observation(relayPool))
	if len(s.Brokers) != 3 || s.ClusterID != "" || s.MetadataLeader != "" {
		t.Fatalf("%+v", s)
	}
	for _, b := range s.Brokers {
		if b.Phase != v1alpha1.PhaseActive || b.Role != "" {
			t.Errorf("%+v", b)
		}
	}
}
