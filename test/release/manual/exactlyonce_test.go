package manual

import (
	"context"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

var invoices = client.Stream{Namespace: "default", Name: "invoices"}

func TestRepeatedStepPublishesOnce(t *testing.T) {
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		name := admin.Name{Tenant: simcluster.Tenant, Namespace: invoices.Namespace, Stream: invoices.Name}
		_, _, err := node.Broker().Admin().CreateStream(ctx, admin.StreamSpec{Name: name, Durability: "Durable"}, "")
		testkit.Must(t, err)
		c := node.Client()
		_, err = c.Publish(ctx, orders, client.Message{Payload: []byte("lamp")})
		testkit.Must(t, err)
		runs := 0
		for range 2 {
			brief, cancel := context.WithTimeout(ctx, 5*time.Second)
			err := invoice(brief, c, func(order []byte) []byte { runs++; return order })
			cancel()
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			_, err = c.Group(orders, "invoicing").Seek(ctx, 0, client.Earliest())
			testkit.Must(t, err)
		}
		next, err := c.Publish(ctx, invoices, client.Message{Payload: []byte("next")})
		testkit.Must(t, err)
		if runs != 2 || next.Offset != 1 {
			t.Errorf("%d runs stored %d invoices; want 2 runs and 1 invoice", runs, next.Offset)
		}
	})
}

func orderID(order []byte) string { return string(order) }

func invoice(ctx context.Context, c *client.Client, invoiceFor func([]byte) []byte) error {
	err := c.Consume(ctx, orders, "invoicing", client.ConsumeConfig{},
		func(ctx context.Context, d client.Delivery) error {
			_, err := c.Publish(ctx, invoices, client.Message{
				ID:      "invoicing/" + orderID(d.Payload),
				Payload: invoiceFor(d.Payload),
			})
			return err // after any error, the order is redelivered
		})
	return err
}
