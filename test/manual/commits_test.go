package manual

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestCommit(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		c := node.Client()
		testkit.Must(t, func() error {
			order := []byte("order-7")
			offset, err := c.Commit(ctx, orders, client.Commit{
				EntityKey: order,
				Event:     []byte(`{"paid":true}`),
				Changes:   []client.StateChange{{Key: "order-7/status", Value: []byte("paid")}},
			})
			if err != nil {
				return err
			}
			status, err := c.State(ctx, orders, order, "order-7/status") // status.Version == offset
			if status.Version != offset || string(status.Value) != "paid" {
				t.Errorf("got %+v after the commit at offset %d", status, offset)
			}
			return err
		}())
	})
}

func TestPublishIf(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		c := node.Client()
		publish := func(shard uint32, next uint64, payload []byte) error {
			err := c.PublishIf(ctx, orders, shard, next, payload)
			if mismatch, ok := errors.AsType[*client.OffsetMismatchError](err); ok {
				return fmt.Errorf("nothing was written; read the records below offset %d first", mismatch.Next)
			}
			return err
		}
		testkit.Must(t, publish(0, 0, []byte("first")))
		if err := publish(0, 0, []byte("late")); fmt.Sprint(err) != "nothing was written; read the records below offset 1 first" {
			t.Errorf("stale offset: %v", err)
		}
	})
}
