package clusterops

import (
	"context"
	"crypto/rand"

	"felix.dev/felix/broker/admin"
)

// Request is a call to one broker's admin API. After a failure, it can be repeated on any broker.
type Request func(context.Context, *admin.Client) error

// Change returns a Request whose attempts all have the same new request ID.
func Change(send func(ctx context.Context, c *admin.Client, id string) error) Request {
	id := rand.Text()
	return func(ctx context.Context, c *admin.Client) error { return send(ctx, c, id) }
}

// Then returns a Request that sends r and then next to the same broker, which is certain to know of r's change.
func (r Request) Then(next Request) Request {
	return func(ctx context.Context, c *admin.Client) error {
		if err := r(ctx, c); err != nil {
			return err
		}
		return next(ctx, c)
	}
}

// Refresh returns a Request that replaces st with the cluster's status. It rejects a status that is older than st,
// in which a running operation would appear to be cancelled.
func Refresh(st *admin.ClusterStatus) Request {
	return func(ctx context.Context, c *admin.Client) error {
		next, err := c.ClusterStatus(ctx)
		switch {
		case err != nil:
			return err
		case next.Index < st.Index:
			return &admin.Error{Code: admin.CodeNoLeader, Retry: admin.RetryAfter, Message: "broker " + next.Asked + " has not applied the change yet"}
		}
		*st = next
		return nil
	}
}
