package status

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/plan"
)

func TestPhases(t *testing.T) {
	for name, c := range map[string]struct {
		broker *v1alpha1.FelixBroker
		seen   Observation
		want   []string
	}{
		"all are active": {broker(), observation(), []string{"events-0 Active", "events-1 Active", "events-2 Active"}},
		"one is down":    {broker(), observation(without("node-a")), []string{"events-0 Active", "events-1 Active", "events-2 Down"}},
		"one is cordoned": {broker(), observation(func(o *Observation) { o.Cluster.Brokers[0].Cordoned = true }), []string{
			"events-0 Active", "events-1 Active", "events-2 Draining",
		}},
		"one drains": {broker(), observation(func(o *Observation) { o.Cluster.Brokers[0].Draining = true }), []string{
			"events-0 Active", "events-1 Active", "events-2 Draining",
		}},
		"one is drained, and gone": {broker(), observation(func(o *Observation) {
			b := &o.Cluster.Brokers[0]
			b.Draining, b.Up, b.Replicas, b.Leads, b.Shards, b.Voter = true, false, 0, 0, 0, false
			o.Pods, o.StatefulSet.Replicas = o.Pods[1:], 2
		}), []string{"events-0 Active", "events-1 Active", "events-2 Drained"}},
		"one has left": {broker(), observation(func(o *Observation) {
			o.Cluster.Brokers, o.Pods, o.StatefulSet.Replicas = o.Cluster.Brokers[1:], o.Pods[1:], 2
		}), []string{"events-0 Active", "events-1 Active"}},
		"a pod is to be made": {broker(), observation(func(o *Observation) { o.StatefulSet.Replicas = 4 }), []string{
			"events-0 Active", "events-1 Active", "events-2 Active", "events-3 Joining",
		}},
		"a pod has not joined": {broker(), observation(func(o *Observation) {
			o.StatefulSet.Replicas = 4
			o.Pods = append(o.Pods, plan.Pod{Name: "events-3", Ready: true})
		}), []string{"events-0 Active", "events-1 Active", "events-2 Active", "events-3 Joining"}},
		"a broker's pod is gone": {broker(), observation(func(o *Observation) { o.Pods = o.Pods[1:]; o.Cluster.Brokers[0].Up = false }), []string{
			"events-0 Active", "events-1 Active", "events-2 Down",
		}},
		"a broker is in no pod": {broker(), observation(func(o *Observation) {
			o.Cluster.Brokers = append(o.Cluster.Brokers, admin.ClusterBroker{Node: "stranger", Peer: "10.0.0.1:5002", Up: true, InSync: true})
		}), []string{"events-0 Active", "events-1 Active", "events-2 Active", "stranger Active"}},
		"it is founded":  {broker(isNew), observation(unreachable(0)), []string{"events-0 Joining", "events-1 Joining", "events-2 Joining"}},
		"nobody answers": {broker(), observation(unreachable(2)), []string{"events-0 Down", "events-1 ", "events-2 "}},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, b := range Broker(c.broker, c.seen).Brokers {
				got = append(got, b.Name+" "+string(b.Phase))
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("brokers (-want +got):\n%s", diff)
			}
		})
	}
}

// While no broker responds, the last reported state is kept.
func TestUnreachableBrokersKeepLastStatus(t *testing.T) {
	b := broker()
	b.Status = Broker(b, observation())
	got := Broker(b, observation(unreachable(3)))
	for i := range got.Brokers {
		want := b.Status.Brokers[i]
		want.Phase = ""
		if diff := cmp.Diff(want, got.Brokers[i]); diff != "" {
			t.Errorf("broker (-want +got):\n%s", diff)
		}
	}
	if got.Version != "1.0" || got.Zones != 2 || got.MetadataLeader != "" {
		t.Errorf("version %q, %d zones, leader %q; want those that were heard, and no leader", got.Version, got.Zones, got.MetadataLeader)
	}
}

func TestBrokerListRespectsSchemaLimit(t *testing.T) {
	o := observation(func(o *Observation) {
		for i := range 200 {
			o.Cluster.Brokers = append(o.Cluster.Brokers, admin.ClusterBroker{Node: fmt.Sprintf("stranger%d", i)})
		}
	})
	if n := len(Broker(broker(), o).Brokers); n != maxBrokers {
		t.Errorf("the status lists %d brokers, and may list %d", n, maxBrokers)
	}
}
