package server

import (
	"context"
	"time"

	"felix.dev/felix/broker/wire"
)

const (
	// A stream gets a larger read buffer, and so larger batches, once a batch has busyBatch calls.
	busyBatch      = 4
	busyReadBuffer = 32 << 10
)

// locateInBatch sets the call's shard if a pending batch has the same request type and shard. The request had already
// arrived when that shard was looked up, so the result is not stale.
func (x *multiplexer) locateInBatch(c *call) bool {
	for _, batch := range x.batches {
		first, t := batch[0], &c.target
		if first.handler == c.handler && first.target.Name == t.Name && first.target.Namespace == t.Namespace && first.target.Tenant == t.Tenant &&
			first.index == t.ShardOf(uint32(len(first.stream.Places())), first.stream.Routing) {
			c.stream, c.shard, c.index = first.stream, first.shard, first.index
			return true
		}
	}
	return false
}

// addToBatch groups a call with those of the same type and shard. A batch shares one goroutine and one deadline, and its
// reads share one leadership check. Only requests that are already in the read buffer can join, so none waits for the
// network, and the buffer limits the size of the batches.
func (x *multiplexer) addToBatch(c *call) {
	for i, batch := range x.batches {
		if batch[0].shard == c.shard && batch[0].handler == c.handler {
			x.batches[i] = append(batch, c)
			return
		}
	}
	x.batches = append(x.batches, []*call{c})
}

func (x *multiplexer) startBatches() {
	for _, batch := range x.batches {
		if len(batch) >= busyBatch {
			x.s.frames.Grow(busyReadBuffer)
		}
		x.dispatch(func() { x.runBatch(batch) })
	}
	clear(x.batches)
	x.batches = x.batches[:0]
}

// runBatch responds to each call as it completes. A call continues on its own goroutine if it has to wait for a leader or
// for the transport.
func (x *multiplexer) runBatch(calls []*call) {
	deadline := time.Now().Add(requestTimeout)
	ctx, cancel := context.WithDeadline(x.s.conn.ctx, deadline)
	defer cancel()
	background := x.workers.Go
	calls[0].handler.serveAll(ctx, calls, func(c *call, response wire.Message, err error) {
		if err != nil && ctx.Err() == nil && awaitsLeader(classify(err, c.target.Repeatable)) {
			background(func() {
				ctx, cancel := context.WithDeadline(x.s.conn.ctx, deadline)
				defer cancel()
				c.run(ctx)
			})
			return
		}
		c.respondVia(background, c.settle(response, err))
	})
}
