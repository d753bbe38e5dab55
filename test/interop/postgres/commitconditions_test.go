package postgres

import (
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/committest"
)

func TestCommitConditionsAcrossBrokers(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	a, b := startBroker(t), startBroker(t)
	a.create(d)
	b.create(d)
	clients := []*client.Client{a.client, b.client}
	committest.Conditions(ctx, t, a.client, ordersStream)
	committest.UnrelatedWritersDoNotConflict(ctx, t, clients, ordersStream)
	committest.WritersOfOneEntityLoseNoUpdate(ctx, t, clients, ordersStream)
	committest.KeysAndHeaders(ctx, t, b.client, ordersStream)
}
