package plan

import (
	"testing"

	"felix.dev/felix/broker/admin"
)

// A pod's broker is identified by its peer address, not its node ID.
func TestBrokerOf(t *testing.T) {
	c := &admin.ClusterStatus{Brokers: []admin.ClusterBroker{
		{Node: "felix-2", Peer: "felix-0.felix-brokers.shop.svc:5002", Up: true},
		{Node: "felix-0", Peer: "felix-2.felix-brokers.shop.svc:5002", Up: true},
		{Node: "felix-1", Peer: "10.0.0.1:5002", Up: true}, // the address names no pod, so the node ID is used
		{Node: "x", Peer: "10.0.0.3:5002", Client: "felix-3.felix-brokers.shop.svc:5000"},
		{Node: "old", Peer: "felix-4.felix-brokers.shop.svc:5002"}, // the pod's previous broker
		{Node: "new", Peer: "felix-4.felix-brokers.shop.svc:5002", Up: true},
		{Node: "felix-b-5", Peer: "felix-b-5.felix-b-brokers.shop.svc:5002"}, // another StatefulSet's
		{Node: "felix-7", Peer: "felix-8.felix-brokers.shop.svc:5002"},       // its node ID is another pod's name
	}}
	for pod, want := range map[string]string{
		"felix-0": "felix-2", "felix-2": "felix-0", "felix-1": "felix-1", "felix-3": "x", "felix-4": "new",
		"felix-5": "", "felix-6": "", "felix-7": "", "felix-8": "felix-7", "felix": "",
	} {
		got := ""
		if b := BrokerOf(c, pod); b != nil {
			got = b.Node
		}
		if got != want {
			t.Errorf("pod %s runs %q, want %q", pod, got, want)
		}
	}
	if BrokerOf(nil, "felix-0") != nil {
		t.Error("a broker of no cluster")
	}
}
