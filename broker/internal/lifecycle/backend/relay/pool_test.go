package relay

import (
	"log/slog"
	"net"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
)

func TestRelayPool(t *testing.T) {
	p := NewPool(wire.Broker{NodeID: "r-0", Addr: "r-0.pool.ns.svc:5000"}, nil, "", slog.New(slog.DiscardHandler))
	defer p.Close()
	p.setAddrs(srvAddrs([]*net.SRV{
		{Target: "r-1.pool.ns.svc.cluster.local.", Port: 5000}, {Target: "r-0.pool.ns.svc.cluster.local.", Port: 5000},
	}))
	var addrs []string
	for _, b := range p.Brokers() {
		addrs = append(addrs, b.NodeID+" "+b.Addr)
	}
	want := []string{"r-0 r-0.pool.ns.svc:5000", "r-1.pool.ns.svc.cluster.local:5000 r-1.pool.ns.svc.cluster.local:5000"}
	if diff := cmp.Diff(want, addrs); diff != "" {
		t.Error(diff)
	}
	if to := p.Others(); len(to) != 1 || to[0].Addr != "r-1.pool.ns.svc.cluster.local:5000" {
		t.Errorf("others: %+v", to)
	}
}
