package manual

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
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
	testkit.Raced(t)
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

func withdraw(ctx context.Context, c *client.Client, account string, amount int) error {
	entity, key := []byte(account), account+"/balance"
	for {
		stored, err := c.State(ctx, orders, entity, key)
		if err != nil {
			return err
		}
		balance, err := strconv.Atoi(string(stored.Value))
		if err != nil || balance < amount {
			return fmt.Errorf("cannot withdraw %d from %q", amount, stored.Value)
		}
		_, err = c.Commit(ctx, orders, client.Commit{
			EntityKey:  entity,
			Event:      fmt.Appendf(nil, `{"withdrawn":%d}`, amount),
			Conditions: []client.StateCondition{stored.Unchanged(key), {Key: account + "/frozen", Absent: true}},
			Changes:    []client.StateChange{{Key: key, Value: []byte(strconv.Itoa(balance - amount))}},
		})
		if conflict, ok := errors.AsType[*client.StateConflictError](err); !ok || conflict.Key != key {
			return err
		}
		// Another commit changed the balance. Read it again.
	}
}

func TestWithdrawNeverOverdraws(t *testing.T) {
	testkit.Raced(t)
	withBroker(t, func(ctx context.Context, t *testing.T, node *simcluster.Node) {
		c := node.Client()
		_, err := c.Commit(ctx, orders, client.Commit{Changes: []client.StateChange{{Key: "a/balance", Value: []byte("10")}}})
		testkit.Must(t, err)
		var paid atomic.Int32
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				if withdraw(ctx, c, "a", 3) == nil {
					paid.Add(3)
				}
			})
		}
		wg.Wait()
		_, err = c.Commit(ctx, orders, client.Commit{Changes: []client.StateChange{{Key: "a/frozen"}}})
		testkit.Must(t, err)
		err = withdraw(ctx, c, "a", 1)
		if conflict, ok := errors.AsType[*client.StateConflictError](err); !ok || conflict.Key != "a/frozen" || paid.Load() != 9 {
			t.Errorf("paid %d of 10, and then got %v from the frozen account", paid.Load(), err)
		}
	})
}
