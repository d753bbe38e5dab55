package client

import (
	"context"
	"slices"
	"time"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client/internal/backoff"
	"felix.dev/felix/internal/base/sleep"
)

const (
	// shardPollInterval is how often a stream's shard count is requested if the broker does not report changes. It also
	// applies to a device, because retention or a deletion can remove a new shard's records before a later check.
	shardPollInterval = time.Second
	// preferredConnCheck is how often a shardWatch checks, without a request, that the client has not failed over from
	// the watch's broker. That broker may be cut off from the cluster and never learn of added shards.
	preferredConnCheck = 2 * time.Second
)

// shardWatch follows a stream's shard count. Only one goroutine may use it.
type shardWatch struct {
	client  *Client
	stream  Stream
	retry   *backoff.Backoff
	changed chan struct{} // capacity 1; signalled by a stream_changed notice
	// onDetails, if set, receives the full description with each count.
	onDetails func(Description)

	started  bool
	conn     *conn // the connection whose notices signal the changed channel, or nil
	watching bool  // whether conn's broker has promised a notice
	lastErr  error
	turn     redialTurn
}

func (c *Client) newShardWatch(s Stream) *shardWatch {
	return &shardWatch{client: c, stream: s, retry: backoff.New(), changed: make(chan struct{}, 1)}
}

// next returns the shard count. Every call but the first waits until the count may have changed, or backs off if the
// previous call failed.
func (w *shardWatch) next(ctx context.Context) (uint32, error) {
	if w.started {
		if err := w.wait(ctx); err != nil {
			return 0, err
		}
	}
	w.started = true
	w.stop()
	count, err := w.request(ctx)
	if w.lastErr = err; err == nil {
		w.retry.Reset()
	}
	return count, err
}

func (w *shardWatch) request(ctx context.Context) (uint32, error) {
	if w.turn.postpones("") {
		if err := w.turn.wait(ctx); err != nil {
			return 0, err
		}
	}
	cn, err := w.client.pool.Get(ctx, "", false)
	if err != nil {
		return 0, err
	}
	w.conn = cn
	cn.mu.Lock()
	cn.shardWatches = append(cn.shardWatches, w) // before the request, because a notice can overtake the response
	cn.mu.Unlock()
	view, err := cn.streamShards(ctx, &wire.StreamShards{
		Namespace: w.stream.Namespace, Stream: w.stream.Name, Watch: cn.featuresHi.Has(wire.FeatureHiFollow), Details: w.onDetails != nil,
	})
	if err != nil {
		return 0, err
	}
	w.watching = view.Watching
	if w.onDetails != nil {
		w.onDetails(descriptionOf(view))
	}
	return view.Shards, nil
}

func (w *shardWatch) wait(ctx context.Context) error {
	if w.watching && w.awaitNotice(ctx) {
		return nil
	}
	return w.retry.Wait(ctx, max(shardPollInterval, retryAfterOf(w.lastErr)))
}

// awaitNotice returns true when a notice arrives, and false when ctx ends or the watch needs another connection.
func (w *shardWatch) awaitNotice(ctx context.Context) bool {
	check := time.NewTicker(preferredConnCheck)
	defer check.Stop()
	for {
		select {
		case <-w.changed:
			return true
		case <-ctx.Done():
			return false
		case <-w.conn.Link.Context().Done():
			return false
		case <-check.C:
			if preferred, _ := w.client.pool.Established(""); preferred != w.conn {
				return false
			}
		}
	}
}

// stop ignores further notices. The broker's side of the watch ends with its notice or with the connection.
func (w *shardWatch) stop() {
	if cn := w.conn; cn != nil {
		cn.mu.Lock()
		cn.shardWatches = slices.DeleteFunc(cn.shardWatches, func(other *shardWatch) bool { return other == w })
		cn.mu.Unlock()
		w.turn = redialTurn{lost: cn, since: time.Now()}
	}
	w.conn, w.watching = nil, false
}

// handleStreamChanged wakes the watches of the stream that m names, or all watches if m is nil.
func (cn *conn) handleStreamChanged(m *wire.StreamChanged) {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	for _, w := range cn.shardWatches {
		if m == nil || w.stream == (Stream{Namespace: m.Namespace, Name: m.Stream}) {
			sleep.Wake(w.changed)
		}
	}
}
