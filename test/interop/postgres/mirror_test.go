package postgres

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestStandbyStreamSharesItsSourcesDatabase(t *testing.T) {
	d, ctx := newDatabase(t), bounded(t)
	east, west := startBroker(t), startBroker(t, polls(10*time.Millisecond))
	source := east.create(d)
	east.publishWithRetry("a")
	_, err := east.client.Commit(ctx, ordersStream, client.Commit{EntityKey: []byte("e"), Event: []byte("b"), Changes: []client.StateChange{{Key: "k", Value: []byte("v")}}})
	testkit.Must(t, err)
	req, err := admin.NewStandbyRequest(source)
	testkit.Must(t, err)
	req.Spec.Retention.MaxBytes = 1 // as if the source had since raised its limit
	standby, err := west.api.CreateStandby(ctx, req)
	testkit.Must(t, err)
	west.awaitProblem("")
	time.Sleep(500 * time.Millisecond) // retention would have run
	expectRecords(t, west.subscribe(client.Earliest()), 0, "a", "b")

	_, err = east.api.DemoteStream(ctx, nameOf(orders), admin.DemoteRequest{Incarnation: source.Incarnation, Successor: standby.Incarnation})
	testkit.Must(t, err)
	for name, b := range map[string]*testBroker{"demoted source": east, "standby": west} {
		if _, err := b.publish("never"); !errors.Is(err, client.ErrStandby) {
			t.Errorf("publish to the %s: got %v, want ErrStandby", name, err)
		}
	}
	_, err = west.api.PromoteStream(ctx, nameOf(orders), admin.PromoteRequest{Incarnation: standby.Incarnation, Epoch: standby.Mirror.Epoch})
	testkit.Must(t, err)
	testkit.Eventually(t, "retention after the promotion", func() bool { return west.shard(orders).OldestOffset > 0 })

	sub := west.subscribe(client.At(2))
	testkit.Must(t, east.api.DeleteStream(ctx, nameOf(orders)))
	east.stop() // waits for the deletion
	if got, err := west.client.State(ctx, ordersStream, []byte("e"), "k"); err != nil || string(got.Value) != "v" {
		t.Errorf("read a commit value after the standby's deletion: got %+v and %v, want v", got, err)
	}
	expectRecords(t, sub, west.publishWithRetry("c"), "c")
}
