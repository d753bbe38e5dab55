package pglog

import (
	"sync"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// A publish that would exceed maxPendingBytes is rejected as overloaded. The other two limit one transaction.
const (
	maxPendingBytes    = 64 << 20
	maxCommitBytes     = 4 << 20
	maxCommitPublishes = 256
)

// publisher appends client publishes. It runs one transaction at a time, because concurrent ones would only wait for
// the stream's row lock.
type publisher struct {
	l *Log

	mu      sync.Mutex // guards the fields below
	pending []*stream.Publish
	bytes   int // total storedSize of the pending publishes
	running bool
	closed  bool
}

var _ stream.Proposer = (*publisher)(nil)

// Propose implements stream.Proposer. It queues the publish, or fails it at once if it cannot be queued.
func (p *publisher) Propose(_ *stream.Shard, pub *stream.Publish) {
	if err := p.enqueue(pub); err != nil {
		pub.Done(stream.Result{Err: err})
	}
}

func (p *publisher) enqueue(pub *stream.Publish) error {
	if pub.Records.Meta.HasFields() {
		return stream.MetadataError(wire.CodeFeatureNotEnabled, "a Postgres stream cannot store null values, producer times or record sequences")
	}
	if err := p.l.writeError(); err != nil { // fail fast while the database is unavailable
		return publishError(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return &stream.Error{Code: wire.CodeDraining, Retry: wire.RetryNow, Message: "the stream is closing", Err: stream.ErrClosed}
	case p.bytes > 0 && p.bytes+storedSize(pub) > maxPendingBytes:
		return &stream.Error{
			Code: wire.CodeOverloaded, Retry: wire.RetryAfter, RetryAfter: time.Second, Reason: "storage",
			Message: "the database cannot keep up with the publish rate",
		}
	}
	p.pending = append(p.pending, pub)
	p.bytes += storedSize(pub)
	if !p.running {
		p.running = true
		p.l.tasks.Go(p.run)
	}
	return nil
}

func (p *publisher) run() {
	for {
		batch, behind := p.takeBatch()
		if len(batch) == 0 {
			return
		}
		results, err := p.l.commit(batch)
		if err != nil && publishError(err).Code == wire.CodeOverloaded { // the publishes behind the batch have waited as long
			batch = append(batch, p.take(behind)...)
		}
		for i, pub := range batch {
			if err != nil {
				pub.Done(stream.Result{Err: publishError(err)})
			} else {
				pub.Done(results[i])
			}
		}
		p.l.wake()
	}
}

// take dequeues the n oldest publishes.
func (p *publisher) take(n int) []*stream.Publish {
	p.mu.Lock()
	defer p.mu.Unlock()
	taken := p.pending[:n]
	p.pending = p.pending[n:]
	for _, pub := range taken {
		p.bytes -= storedSize(pub)
	}
	return taken
}

// takeBatch dequeues the publishes for one transaction, and returns the number that remain. If the batch is empty, it
// clears p.running, so run must exit.
func (p *publisher) takeBatch() (_ []*stream.Publish, behind int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, bytes := 0, 0
	for n < len(p.pending) && n < maxCommitPublishes && (n == 0 || bytes+storedSize(p.pending[n]) <= maxCommitBytes) {
		bytes += storedSize(p.pending[n])
		n++
	}
	batch := p.pending[:n:n]
	p.pending = p.pending[n:]
	p.bytes -= bytes
	p.running = n > 0
	return batch, len(p.pending)
}

func (p *publisher) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

func (p *publisher) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}
