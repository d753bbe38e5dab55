package client

import (
	"context"
	"errors"
	"sync"
	"time"
)

// maxShared limits the publishers that Client.Publish keeps. Each one has a stream and two goroutines.
const maxShared = 64

// sharedPublishers caches a Publisher for each stream that Client.Publish has used recently.
type sharedPublishers struct {
	client *Client

	mu     sync.Mutex
	byName map[Stream]*sharedPublisher // guarded by mu
}

type sharedPublisher struct {
	p        *Publisher
	lastUsed time.Time // guarded by sharedPublishers.mu
}

func newSharedPublishers(c *Client) *sharedPublishers {
	return &sharedPublishers{client: c, byName: map[Stream]*sharedPublisher{}}
}

// publisher returns the Publisher for a stream. Beyond maxShared, it evicts the least recently used one, which still
// completes its pending records.
func (s *sharedPublishers) publisher(name Stream) (*Publisher, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.byName[name]
	if e == nil {
		p, err := s.client.NewPublisher(name, PublisherConfig{})
		if err != nil {
			return nil, err
		}
		e = &sharedPublisher{p: p}
		s.byName[name] = e
		s.evict(name)
	}
	e.lastUsed = time.Now()
	return e.p, nil
}

func (s *sharedPublishers) evict(keep Stream) {
	if len(s.byName) <= maxShared {
		return
	}
	var oldest Stream
	var e *sharedPublisher
	for name, o := range s.byName {
		if name != keep && (e == nil || o.lastUsed.Before(e.lastUsed)) {
			oldest, e = name, o
		}
	}
	delete(s.byName, oldest)
	s.client.background(func() {
		// Each Publish call has already received its own error.
		_ = e.p.Close(s.client.lifetime)
	})
}

// Publish sends one record and waits for its acknowledgement. It does not retry. Concurrent calls are batched
// together. If ctx ends first, the record may still be stored.
func (c *Client) Publish(ctx context.Context, s Stream, m Message) (Receipt, error) {
	for {
		p, err := c.shared.publisher(s)
		if err != nil {
			return Receipt{}, err
		}
		pending, err := p.Publish(ctx, m)
		if errors.Is(err, ErrClosed) && c.lifetime.Err() == nil {
			continue // the publisher was evicted
		}
		if err != nil {
			return Receipt{}, err
		}
		return pending.Wait(ctx)
	}
}
