package replica

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/format/shardstate"
)

const (
	// fetchIdleTimeout is how long a peer has to send a request and read the response before its connection is closed.
	fetchIdleTimeout = time.Minute
	// maxConcurrentFetches limits the requests served at once, and so the pages in memory. Further requests wait.
	maxConcurrentFetches = 4
)

// Fetches serves other brokers' fetch requests for all of this broker's groups. It starts no goroutines.
type Fetches struct {
	mu            sync.RWMutex // guards groups; no other lock is acquired under it
	groups        map[uint32]*Group
	sem           chan struct{}
	readOwnedPage func(key ShardKey, from uint64, maxBytes int) (Page, error) // reads an unreplicated shard; set by ServeOwned

	ownedState func(key ShardKey) (*shardstate.State, bool)
}

// NewFetches returns a Fetches that serves no groups yet.
func NewFetches() *Fetches {
	return &Fetches{groups: make(map[uint32]*Group), sem: make(chan struct{}, maxConcurrentFetches)}
}

// Add starts serving a group's records.
func (f *Fetches) Add(g *Group) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.groups[g.cfg.Group] = g
}

// Remove stops serving a group's records.
func (f *Fetches) Remove(g *Group) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.groups[g.cfg.Group] == g {
		delete(f.groups, g.cfg.Group)
	}
}

// Serve handles the requests on one connection and then closes the connection. It is the handler of peer.KindFetch.
func (f *Fetches) Serve(ctx context.Context, c net.Conn) {
	defer func() { _ = c.Close() }() // a close error is irrelevant, because the peer resumes on a new connection
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	var out, frames []byte
	for ctx.Err() == nil {
		if c.SetDeadline(time.Now().Add(fetchIdleTimeout)) != nil {
			return
		}
		q, err := readRequest(c)
		if err != nil {
			return
		}
		select {
		case f.sem <- struct{}{}:
		case <-ctx.Done():
			return
		}
		if q.wantsState {
			err = f.sendState(ctx, c, &q)
		} else {
			out, frames = f.read(&q, out[:0], frames)
			_, err = c.Write(out)
		}
		<-f.sem
		if err != nil {
			return
		}
		if cap(out) > 2*maxFetchBytes {
			out, frames = nil, nil
		}
	}
}

// read appends the response for q to out. It returns out and frames, a scratch buffer for the records.
func (f *Fetches) read(q *fetchRequest, out, frames []byte) (_, _ []byte) {
	if q.group == ownedGroup && f.readOwnedPage != nil {
		return f.readOwned(q).append(out), frames
	}
	s, missing := f.find(q)
	if s == nil {
		return missing.append(out), frames
	}
	g := s.g
	p := page{status: statusOK, oldest: s.Oldest(), next: min(s.Mark(), s.log.Next())}
	switch {
	case s.repairCause() != nil:
		p.status = statusUnreadable
	case q.from < p.oldest:
		p.status = statusTooOld
	default:
		s.Cleaning().NoteCopy()
		var err error
		var old *seglog.TooOldError
		if p.records, p.marks, frames, err = s.readStored(q.from, int(q.maxBytes), frames); errors.As(err, &old) {
			p.status, p.oldest = statusTooOld, old.Oldest
		} else if err != nil {
			p.status = statusUnreadable
			g.cfg.Log.Warn("failed to read records requested by another broker", "shard", s.key, "from", q.from, "err", err)
		}
		if len(p.records) == 0 {
			s.positionMu.Lock() // the end and the time must belong to the same record
			p.addPlaceholder(q.from, new(s.log.Stats()))
			s.positionMu.Unlock()
		}
	}
	g.cfg.Metrics.Sent(len(frames))
	return p.append(out), frames
}

// find returns the shard replica that a request names. If there is none, it returns nil and the error response to send.
func (f *Fetches) find(q *fetchRequest) (*shard, page) {
	f.mu.RLock()
	g := f.groups[q.group]
	f.mu.RUnlock()
	if g == nil || !g.isVerified() {
		return nil, page{status: statusNoGroup}
	}
	applied := g.appliedUpTo() // read before the lookup, so that the lookup reflects every entry up to this index
	return g.find(q.key), page{status: statusNoShard, next: applied}
}
