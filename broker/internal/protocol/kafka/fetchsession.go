package kafka

import (
	"container/heap"
	"math"
	"time"
)

// A fetch session (KIP-227) stores the partitions and offsets of a consumer's Fetch request. Its later requests are
// incremental: they name only what has changed, and their responses list only the partitions with news.
//
// An incremental fetch must have the result of a full fetch of the stored request. So only the client moves an offset, and
// a partition that is visited takes the same path as in a full fetch, including its authorization. The session only decides
// which partitions need no visit. Each partition is in one of three states:
//
//   - Pending: the next fetch visits it. The client has named it, or its last visit found records or an error, or left
//     records unread.
//   - Visited: it is part of the current fetch.
//   - Quiet: its last visit found nothing. Its reader was armed before that visit read the shard, so the shard's next commit,
//     pause or close puts the partition into the connection's wakeQueue. Closing the reader does so too.
//
// Some changes wake no reader: retention moves the oldest offset, a permission expires, or a relay's upstream rejects a feed.
// Fed shards and the metrics of pollers also need a regular sign of use. A quiet partition is therefore rechecked after a
// delay. The delay starts short and doubles, because a wake-up can precede its cause: a shard may close before its stream is
// removed. fetch.listSession covers the changes that affect many partitions at once.

const (
	// firstRecheckDelay is the delay after a change. It doubles up to maxRecheckDelay, or maxFedRecheckDelay on a fed shard.
	firstRecheckDelay  = 250 * time.Millisecond
	maxRecheckDelay    = 5 * time.Second
	maxFedRecheckDelay = time.Second

	// sessionBytes and sessionPartitionBytes estimate the memory of a session and of a partition without its topic's name.
	// The latter includes the partition's part of a fetch in progress, which an incremental request is too small to pay for.
	sessionBytes, sessionPartitionBytes = 1 << 10, 512
	// vacancyBytes is the part of sessionPartitionBytes that outlasts its partition, because maps and slices do not shrink.
	vacancyBytes = 96
)

type partitionState uint8

const (
	pending partitionState = iota
	visited
	quiet
)

// reportedOffsets are the high watermark and the log start offset of a partition in a Fetch response.
type reportedOffsets struct{ end, oldest int64 }

// noOffsets accompanies an error. It differs from the offsets of any other result.
var noOffsets = reportedOffsets{-1, -1}

// sessionPartition is a partition of a fetch session.
type sessionPartition struct {
	topicPartition

	// These are the values that the client sent last.
	offset   int64
	maxBytes int32

	reported reportedOffsets // what the client received last

	fed bool // whether a fed shard served the last visit

	state      partitionState
	wokenAgain bool          // whether the shard has woken the reader since the current visit began
	delay      time.Duration // before the last recheck, or 0 if the partition has changed since
	recheckAt  time.Time     // valid while the partition is quiet
	index      int           // in fetchSession.quiet or fetchSession.pending, according to state
}

// partitionBytes estimates the memory of a partition in a session.
func partitionBytes(topic string) int64 { return sessionPartitionBytes + int64(len(topic)) }

// fetchSession is the state of a fetch session. It has no clock and does no I/O. It is not safe for concurrent use.
type fetchSession struct {
	id    int32
	epoch int32 // of the next request

	// These are the circumstances of the last fetch.
	scope         sessionScope
	routesChanged <-chan struct{}

	bytes     int64 // estimated memory
	vacancies int   // how many more partitions the session had at its largest

	partitions map[topicPartition]*sessionPartition
	pending    []*sessionPartition
	quiet      recheckHeap
}

func newFetchSession(id int32) *fetchSession {
	return &fetchSession{id: id, bytes: sessionBytes, partitions: make(map[topicPartition]*sessionPartition)}
}

// nextEpoch returns the epoch that follows one. It skips 0, which requests a new session.
func nextEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}

// set adds or updates a partition between fetches.
func (s *fetchSession) set(key topicPartition, offset int64, maxBytes int32) {
	p := s.partitions[key]
	if p == nil {
		p = &sessionPartition{topicPartition: key, reported: noOffsets}
		s.partitions[key] = p
		s.bytes += partitionBytes(key.topic)
		if s.vacancies > 0 {
			s.vacancies--
			s.bytes -= vacancyBytes
		}
		s.addPending(p)
	}
	p.offset, p.maxBytes = offset, maxBytes
	s.wake(key)
}

// forget removes a partition between fetches, if the session has it.
func (s *fetchSession) forget(key topicPartition) {
	p := s.partitions[key]
	if p == nil {
		return
	}
	s.wake(key)
	last := s.pending[len(s.pending)-1]
	s.pending[p.index], last.index = last, p.index
	s.pending[len(s.pending)-1] = nil
	s.pending = s.pending[:len(s.pending)-1]
	delete(s.partitions, key)
	s.vacancies++
	s.bytes -= partitionBytes(key.topic) - vacancyBytes
}

// wake records that a partition may have changed. It ignores one that the session lacks.
func (s *fetchSession) wake(key topicPartition) {
	p := s.partitions[key]
	if p == nil {
		return
	}
	p.delay = 0
	switch p.state {
	case quiet:
		heap.Remove(&s.quiet, p.index)
		s.addPending(p)
	case visited:
		p.wokenAgain = true
	case pending:
	}
}

// wakeAll makes every quiet partition pending.
func (s *fetchSession) wakeAll() { s.wakeIf(func(*sessionPartition) bool { return true }) }

// wakeFed makes the quiet partitions pending that fed shards serve.
func (s *fetchSession) wakeFed() { s.wakeIf(func(p *sessionPartition) bool { return p.fed }) }

func (s *fetchSession) wakeIf(selected func(*sessionPartition) bool) {
	kept := 0
	for _, p := range s.quiet {
		if selected(p) {
			s.addPending(p)
			continue
		}
		s.quiet[kept], p.index = p, kept
		kept++
	}
	clear(s.quiet[kept:])
	s.quiet = s.quiet[:kept]
	heap.Init(&s.quiet)
}

// wakeDue makes the quiet partitions pending whose recheck is due.
func (s *fetchSession) wakeDue(now time.Time) {
	for len(s.quiet) > 0 && !now.Before(s.quiet[0].recheckAt) {
		p := s.quiet[0]
		heap.Pop(&s.quiet)
		s.addPending(p)
	}
}

func (s *fetchSession) addPending(p *sessionPartition) {
	p.state, p.index = pending, len(s.pending)
	s.pending = append(s.pending, p)
}

// visit returns the pending partitions. The caller must pass each to keepPending or settle before its fetch ends.
func (s *fetchSession) visit() []*sessionPartition {
	taken := s.pending
	s.pending = nil
	for _, p := range taken {
		p.state, p.wokenAgain = visited, false
	}
	return taken
}

// keepPending ends a visit that the next fetch must repeat.
func (s *fetchSession) keepPending(p *sessionPartition) {
	p.delay = 0
	s.addPending(p)
}

// settle ends a visit that found nothing. The recheck is due a delay after checkedAt, and no later than a deadline that is
// not zero.
func (s *fetchSession) settle(p *sessionPartition, checkedAt, deadline time.Time) {
	if p.wokenAgain { // the fetch has looked only for records since
		s.keepPending(p)
		return
	}
	p.delay = min(max(2*p.delay, firstRecheckDelay), maxRecheckDelay)
	if p.fed {
		p.delay = min(p.delay, maxFedRecheckDelay)
	}
	p.state, p.recheckAt = quiet, checkedAt.Add(p.delay)
	if !deadline.IsZero() && deadline.Before(p.recheckAt) {
		p.recheckAt = deadline
	}
	heap.Push(&s.quiet, p)
}

// recheckHeap implements heap.Interface. Its first partition has the earliest recheck.
type recheckHeap []*sessionPartition

func (h *recheckHeap) Len() int           { return len(*h) }
func (h *recheckHeap) Less(i, j int) bool { return (*h)[i].recheckAt.Before((*h)[j].recheckAt) }

func (h *recheckHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (h *recheckHeap) Push(x any) {
	p, _ := x.(*sessionPartition)
	p.index = len(*h)
	*h = append(*h, p)
}

func (h *recheckHeap) Pop() any {
	all, last := *h, len(*h)-1
	p := all[last]
	all[last] = nil
	*h = all[:last]
	return p
}
