package cluster

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"felix.dev/felix/broker/catalog"
)

// spreadTimeout limits how long Spread and pushCommits wait for other brokers. A slower broker catches up later.
const spreadTimeout = 2 * time.Second

// syncRequest asks a broker to respond once its catalog has reached an index.
type syncRequest struct {
	Index uint64 `json:"index"`
}

// Spread waits until the other brokers have applied this broker's current catalog and serve its streams, so that
// clients can use a change through any broker. It gives up after two seconds, or when ctx ends.
func (c *Cluster) Spread(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	index, _ := c.machine.appliedIndex()
	var wg sync.WaitGroup
	for _, b := range c.State().Brokers() {
		if b.NodeID != c.cfg.Self.Node {
			wg.Go(func() {
				if err := c.cfg.Peer.Call(ctx, b.NodeID, methodSync, syncRequest{Index: index}, nil); err != nil {
					c.cfg.Log.Debug("a broker has not confirmed the latest catalog change", "broker", b.NodeID, "error", err)
				}
			})
		}
	}
	wg.Wait()
}

// onSync responds once this broker has applied the catalog up to the requested index and serves its streams.
func (c *Cluster) onSync(ctx context.Context, _ string, body json.RawMessage) (any, error) {
	var req syncRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, permanentError(CodeInvalid, "sync: %v", err)
	}
	if err := c.awaitCatalog(ctx, req.Index); err != nil {
		return nil, err
	}
	if c.cfg.Served == nil {
		return struct{}{}, nil
	}
	return struct{}{}, c.cfg.Served(ctx)
}

func (c *Cluster) awaitCatalog(ctx context.Context, index uint64) error {
	for {
		at, more := c.machine.appliedIndex()
		if at >= index {
			return nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return retryableError(CodeNoLeader, "this broker's catalog is out of date: %v", ctx.Err())
		case <-c.done:
			return c.Err()
		}
	}
}

// pushCommits appends an empty entry after each commit, so that the metadata group's followers learn the commit index
// at once. Raft would otherwise send the index only with the next entry or after Timings.Commit. Commits that occur
// while an empty entry is in flight share the next empty entry.
func (c *Cluster) pushCommits(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.commitSignal:
		}
		meta, open := c.Group(catalog.MetadataGroup)
		if !open || !meta.State().Leading {
			continue
		}
		wait, cancel := context.WithTimeout(ctx, spreadTimeout)
		_ = meta.Ready(wait) // Ready appends the empty entry. If that fails, the next leader sends the commit index.
		cancel()
	}
}
