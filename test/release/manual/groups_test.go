package manual

import (
	"context"
	"errors"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestConsume(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		c := node.Client()
		_, err := c.Publish(ctx, orders, client.Message{})
		testkit.Must(t, err)
		_, err = c.Publish(ctx, orders, client.Message{Payload: []byte("lamp")})
		testkit.Must(t, err)
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		var billed string
		err = consume(ctx, c, func(_ context.Context, order []byte) error {
			billed = string(order)
			stop()
			return nil
		})
		if billed != "lamp" {
			t.Errorf("billed %q: %v", billed, err)
		}
		if dead, err := c.Group(orders, "billing").DeadLetters(t.Context(), 0); len(dead) != 1 {
			t.Errorf("dead letters: %v, %v", dead, err)
		}
	})
}

func consume(ctx context.Context, c *client.Client, bill func(context.Context, []byte) error) error {
	orders := client.Stream{Namespace: "default", Name: "orders"}
	err := c.Consume(ctx, orders, "billing", client.ConsumeConfig{Concurrency: 8},
		func(ctx context.Context, d client.Delivery) error {
			if len(d.Payload) == 0 {
				return client.GiveUp(errors.New("empty order"))
			}
			return bill(ctx, d.Payload) // nil acknowledges; an error retries after the group's backoff
		})
	return err
}
