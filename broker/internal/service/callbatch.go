package service

import "context"

// Batches groups admitted calls by request type and shard. A batch shares one goroutine and one deadline, and its reads
// share one leadership check. A request may join only if it had already arrived when the batch began.
type Batches [][]*Call

// copyLocation reports whether c can join a batch, and if so copies that batch's location to c. The location is recent
// enough, because it was resolved after c's request arrived.
func (bs *Batches) copyLocation(c *Call) bool {
	for _, batch := range *bs {
		first, t := batch[0], &c.Target
		if first.handler == c.handler && first.Target.Name == t.Name && first.Target.Namespace == t.Namespace && first.Target.Tenant == t.Tenant &&
			first.Index == t.ShardOf(uint32(len(first.Stream.Places())), first.Stream.Routing) {
			c.Location = first.Location
			return true
		}
	}
	return false
}

// Add adds an admitted call to the batch for its request type and shard. It returns false if the call must run alone.
func (bs *Batches) Add(c *Call) bool {
	if c.handler.ServeAll == nil || c.Shard == nil {
		return false
	}
	for i, batch := range *bs {
		if batch[0].Shard == c.Shard && batch[0].handler == c.handler {
			(*bs)[i] = append(batch, c)
			return true
		}
	}
	*bs = append(*bs, []*Call{c})
	return true
}

// ServeBatch serves a batch and calls finish as each call completes. finish must call either Call.Release, or Call.Run
// to retry the call once its shard has a leader.
func ServeBatch(ctx context.Context, calls []*Call, finish FinishFunc) {
	calls[0].handler.ServeAll(ctx, calls, finish)
}
