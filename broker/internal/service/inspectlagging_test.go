package service

import (
	"context"
	"testing"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/base/sharedcall"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// laggingInspector learns of its stream's second shard when it catches up.
type laggingInspector struct{ growingDirectory }

func (d *laggingInspector) setShards(n int) {
	d.current.Store(stream.NewStream(stream.Name{}, "", stream.Memory, wire.RoutingModulo, make([]stream.Place, n)))
}

func (*laggingInspector) InspectSubscriptions() []stream.SubscriptionInfo { return nil }
func (*laggingInspector) SyncCatalog(context.Context) error               { return nil }

func (d *laggingInspector) SyncStream(context.Context, catalog.Name) error {
	d.setShards(2)
	return nil
}

func (d *laggingInspector) InspectShard(m *wire.ShardInspect) (wire.ShardView, error) {
	if st := d.current.Load(); int(m.Shard) >= len(st.Places()) {
		return wire.ShardView{}, noSuchShard(m.Shard, st)
	}
	return wire.ShardView{}, nil
}

func TestInspectionConfirmsAMissingShard(t *testing.T) {
	d := new(laggingInspector)
	s := &Session{
		svc: &Service{Config: Config{Directory: d, Inspector: d}, catalogSyncs: sharedcall.New()}, conn: &Conn{ctx: t.Context()},
		principal: auth.NewPrincipal("viewer", "t", []string{"node.view:cluster:*"}),
	}
	for shard := range uint32(3) {
		d.setShards(1)
		if _, e := s.InspectShard(&wire.ShardInspect{TenantID: "t", Shard: shard}); (e != nil) != (shard == 2) {
			t.Errorf("inspect shard %d of 2: got %v, want an error only if the shard is missing", shard, e)
		}
	}
}
