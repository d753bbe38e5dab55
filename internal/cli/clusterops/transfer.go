package clusterops

import (
	"context"
	"errors"

	"felix.dev/felix/broker/admin"
)

// Temporary is the warning for a transfer whose leader could not be pinned.
const Temporary = "warning: the cluster will return the group to its preferred leader shortly, " +
	"because leaders can be pinned only after all brokers are upgraded and the upgrade is finalized"

// Transfer returns a Request that transfers a group's leadership. If to is empty, it selects the preferred leader.
func Transfer(group uint32, to string) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		return c.TransferLeader(ctx, group, to, id)
	})
}

// TransferAndPin returns a Request that transfers a group's leadership and pins it. If the cluster does not support
// pins yet, it only transfers the leadership and sets pinned to false.
func TransferAndPin(group uint32, to string, pinned *bool) Request {
	return Change(func(ctx context.Context, c *admin.Client, id string) error {
		err := c.PinLeader(ctx, group, to, id)
		*pinned = err == nil
		// An older broker reports the unknown route as not found. For an unknown group, the transfer returns that error again.
		if e, ok := errors.AsType[*admin.Error](err); ok && (e.Code == admin.CodeNotFound || e.Detail != nil && e.Detail.Reason == admin.ReasonNotFinalized) {
			return c.TransferLeader(ctx, group, to, id)
		}
		return err
	})
}
