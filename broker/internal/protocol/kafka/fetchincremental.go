package kafka

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/auth"
)

// minSessionVersion is the first version of Fetch with sessions.
const minSessionVersion = 7

// sessionScope is what the result of every partition depends on, besides its shard.
type sessionScope struct {
	principal *auth.Principal
	rack      string
}

// isIncremental reports whether a request continues a session.
func isIncremental(req *kmsg.FetchRequest) bool { return req.SessionEpoch > 0 }

// useSession applies a request to the connection's session, and returns that. It returns nil for a full fetch without a
// session. The caller must release a session.
func (c *conn) useSession(req *kmsg.FetchRequest, now time.Time) (*fetchSession, *kerr.Error) {
	if isIncremental(req) {
		return c.continueSession(req, now)
	}
	c.closeSession() // whichever ID the request has, because all fetches of a connection share its readers
	if req.Version < minSessionVersion || req.SessionEpoch < 0 {
		return nil, nil
	}
	return c.createSession(req, now), nil
}

// createSession returns nil if the cache is full, or if the request names a partition twice.
func (c *conn) createSession(req *kmsg.FetchRequest, now time.Time) *fetchSession {
	// The ID is no secret. It is random so that a client that reaches another connection does not match a session there.
	s := newFetchSession(1 + rand.Int32N(math.MaxInt32)) //nolint:gosec // see above
	named, bytes := 0, s.bytes
	for _, topic := range req.Topics {
		named += len(topic.Partitions)
		bytes += int64(len(topic.Partitions)) * partitionBytes(topic.Topic)
	}
	if !c.srv.sessions.admit(&c.sessionSlot, s, bytes, c.session.Principal().Home(), now) {
		return nil
	}
	c.mayHaveSession = true
	s.epoch, s.routesChanged = nextEpoch(0), c.svc.RoutesChanged()
	setPartitions(s, req)
	if len(s.partitions) != named {
		c.closeSession()
		return nil
	}
	return s
}

func (c *conn) continueSession(req *kmsg.FetchRequest, now time.Time) (*fetchSession, *kerr.Error) {
	cache := c.srv.sessions
	s := cache.acquire(&c.sessionSlot, req.SessionID)
	if s == nil {
		return nil, kerr.FetchSessionIDNotFound
	}
	if req.SessionEpoch != s.epoch {
		cache.release(&c.sessionSlot, now)
		return nil, kerr.InvalidFetchSessionEpoch
	}
	s.epoch = nextEpoch(s.epoch)
	charged := s.bytes
	setPartitions(s, req)
	for _, topic := range req.ForgottenTopics {
		for _, partition := range topic.Partitions {
			key := topicPartition{topic.Topic, partition}
			s.forget(key)
			c.readers.disarm(key)
		}
	}
	if s.bytes != charged && !cache.resize(&c.sessionSlot, now) {
		return nil, kerr.FetchSessionIDNotFound
	}
	c.svc.Metrics.Kafka.IncrementalFetches.Inc()
	return s, nil
}

// setPartitions stores the partitions that a request names.
func setPartitions(s *fetchSession, req *kmsg.FetchRequest) {
	for _, topic := range req.Topics {
		for _, wanted := range topic.Partitions {
			s.set(topicPartition{topic.Topic, wanted.Partition}, wanted.FetchOffset, wanted.PartitionMaxBytes)
		}
	}
}

// closeSession ends the connection's session, if it has one.
func (c *conn) closeSession() {
	if !c.mayHaveSession {
		return
	}
	c.mayHaveSession = false
	armed := maps.Keys(c.readers.open) // an evicted session no longer lists its partitions
	if s := c.srv.sessions.remove(&c.sessionSlot); s != nil {
		armed = maps.Keys(s.partitions)
	}
	for key := range armed {
		c.readers.disarm(key)
	}
	c.readers.woken.take()
}

// listSession adds the partitions of the session that need a visit. For a new session, those are the partitions of the
// request, in its order.
func (f *fetch) listSession() {
	c, s := f.c, f.session
	scope := sessionScope{c.session.Principal(), f.rack}
	// Visits tell a broker that is cut off which shards the client needs, and report a shutdown or a move to the client.
	disrupted := c.svc.CutOff() || c.client.RejectNewWork() != nil
	takesTurns := c.readers.limited // each turn closes all readers
	if scope != s.scope || disrupted || takesTurns {
		s.wakeAll()
	}
	s.scope = scope
	if isClosed(s.routesChanged) { // a feed lags while it looks for the leader, which may be this broker
		s.routesChanged = c.svc.RoutesChanged()
		s.wakeFed()
	}
	s.wakeDue(f.began)
	f.addPending()
}

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// addPending adds the session's pending partitions, and those that their shards have woken.
func (f *fetch) addPending() {
	for _, key := range f.c.readers.woken.take() {
		f.session.wake(key)
	}
	members := f.session.visit()
	f.partitions = slices.Grow(f.partitions, len(members))
	for _, m := range members {
		f.add(m.topicPartition, m.offset, m.maxBytes).member = m
	}
}

// openWoken adds and opens the quiet partitions that their shards have woken during the fetch. While partitions take turns,
// it leaves them to the next fetch.
func (f *fetch) openWoken() {
	if f.session == nil || f.c.readers.limited {
		return
	}
	f.addPending()
	if f.count == len(f.partitions) {
		return
	}
	began, locating := time.Now(), f.c.locating.get(f.c.ctx, locateTimeout)
	for ; f.count < len(f.partitions); f.count++ {
		p := &f.partitions[f.count]
		if err := f.openPartition(locating, p); err != nil {
			f.fail(p, err, began)
		} else {
			p.reader.waiter.Store(f.c.longPoll)
		}
	}
}

// isQuiet reports whether another visit would find nothing, unless something changes.
func (p *fetchedPartition) isQuiet() bool {
	watched := p.reader != nil
	caughtUp := !p.full && p.next >= p.bounds.End
	return watched && caughtUp && p.bytes == 0
}

// hasNews reports whether an incremental response must list the partition.
func (p *fetchedPartition) hasNews(reported reportedOffsets) bool {
	redirectsOrFails := p.code != 0 || p.preferred >= 0
	return redirectsOrFails || p.bytes > 0 || p.offsets() != reported
}

// endVisits returns the visited partitions to the session. If the fetch is incremental, it keeps only those with news.
func (f *fetch) endVisits(incremental bool) {
	s, now := f.session, time.Now()
	listed := f.partitions[:0]
	for i := range f.partitions {
		p := &f.partitions[i]
		if p.isQuiet() {
			p.member.fed = p.reader.mayLag && !p.reader.OnFollower()
			checkedAt := now
			if p.member.fed { // only opening the partition keeps its feed running, and a long poll may have followed that
				checkedAt = f.began
			}
			s.settle(p.member, checkedAt, p.reader.AuthorizedUntil())
		} else {
			s.keepPending(p.member)
		}
		news := p.hasNews(p.member.reported)
		p.member.reported = p.offsets()
		if news || !incremental {
			listed = append(listed, *p)
		}
	}
	f.partitions = listed
	if incremental {
		slices.SortFunc(listed, func(a, b fetchedPartition) int {
			return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
		})
	}
}
