package service

import (
	"context"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// MaxReaderWait limits a long poll of a Reader. It is below the time after which an unused fed shard stops.
const MaxReaderWait = 10 * time.Second

// ReaderBytes is the memory that an open Reader reserves.
const ReaderBytes = subscriptionBytes

// Reader is access to one shard for a protocol whose clients poll. It counts as one of its tenant's subscriptions, but
// has no position, so lag limits do not apply to it.
type Reader struct {
	// Zone is the client's zone. If it is this broker's, Shard prefers the local replica to a fed shard.
	Zone string

	src   Source
	index uint32
	at    Location // of the last call to Shard

	period      *stream.Following // nil unless at is a follower
	followAfter time.Time
}

// OpenReader returns a Reader if the session may read every key of the stream. The caller must close it.
func (s *Session) OpenReader(name stream.Name, shard uint32) (*Reader, *stream.Error) {
	r := &Reader{index: shard}
	var e *stream.Error
	if r.src, e = s.OpenSource(StreamTarget(name)); e != nil {
		return nil, e
	}
	if err := s.svc.Memory.Reserve(memory.Subscriptions, subscriptionBytes); err != nil {
		return nil, stream.NoMemory(err)
	}
	if e := r.src.opened.tenant.addSubscription(s.svc); e != nil {
		s.svc.Memory.Release(memory.Subscriptions, subscriptionBytes)
		return nil, e
	}
	return r, nil
}

// AtTenantLimit reports whether the reader's tenant can open no further subscription.
func (r *Reader) AtTenantLimit() bool {
	t := r.src.opened.tenant
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.limit.Subscriptions != 0 && t.subscriptions >= t.limit.Subscriptions
}

// AuthorizedUntil returns the time from which Shard asks an external authorizer again, or zero if it never does.
func (r *Reader) AuthorizedUntil() time.Time { return r.src.access().decision.Until }

// Close releases the reader's share of the limits.
func (r *Reader) Close() {
	r.src.opened.tenant.removeSubscription()
	r.src.opened.conn.svc.Memory.Release(memory.Subscriptions, subscriptionBytes)
}

// Shard checks the authorization again and returns the shard, or its fed shard if another broker leads it. Call it for each
// poll, which also keeps a fed shard updated. mayLag is true for a fed shard and for a follower.
func (r *Reader) Shard(ctx context.Context) (shard *stream.Shard, mayLag bool, err error) {
	conn := r.src.opened.conn
	if e := conn.RejectNewWork(); e != nil {
		return nil, false, e
	}
	if e := r.src.reauthorize(); e != nil {
		return nil, false, e
	}
	st, err := r.src.Stream()
	if err != nil {
		return nil, false, err
	}
	if r.index >= uint32(len(st.Places())) { // the client may have learned of added shards from another broker
		conn.svc.RefreshShards(st.Name)
		return nil, false, Errorf(wire.CodeNotFound, "stream %s has no shard %d", st.Name, r.index)
	}
	if r.follow(ctx, st) {
		conn.notePoll(st.Name, r.index, "", MaxReaderWait)
		return r.at.Shard, true, nil
	}
	at, err := conn.Resolve(st, r.index, func(string) bool { return true })
	switch {
	case err != nil:
		return nil, false, err
	case at.Shard == nil:
		return nil, false, notServedError(at.Leader)
	case !at.Shard.Leads():
		return nil, false, notServedError(at.NewLeader())
	}
	r.at = at
	conn.notePoll(st.Name, r.index, "", MaxReaderWait)
	p, mayLag := at.Place.(stream.Preparer)
	if mayLag {
		_, err = p.Prepare(ctx, wire.Start{Kind: wire.StartLatest})
	}
	return at.Shard, mayLag, err
}

// CheckFields returns an error if the records read from the last result of Shard may lack nulls or producer times. It also
// fails if a follower has stopped being readable. Call it after reading the records.
func (r *Reader) CheckFields(ctx context.Context) error {
	if r.period != nil && r.period.Ended() {
		return notServedError(r.at.NewLeader())
	}
	if p, ok := r.at.Place.(stream.FieldChecker); ok {
		return p.CheckFields(ctx)
	}
	return nil
}
