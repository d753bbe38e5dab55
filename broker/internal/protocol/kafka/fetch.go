package kafka

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
)

const (
	// maxFetchBytes limits a response, unless its first batch is larger.
	maxFetchBytes = 4<<20 - 256<<10
	// locateTimeout limits the time in which a fetch finds its shards, and ListOffsets each shard, so that one without a
	// leader delays the others only briefly.
	locateTimeout = 2 * time.Second
	// maxElectionWait limits the time for which a fetch waits for new leaders. Later fetches do not wait; see outages.
	maxElectionWait = time.Second
	// errorWait is how long a response with transient errors waits for records, so that the client does not spin.
	errorWait = 100 * time.Millisecond
	// turnWait limits the wait of a fetch whose partitions take turns, because it watches only those of the last turn.
	turnWait = 500 * time.Millisecond
)

var _ = handle(4, 12, (*conn).fetch).allowWide()

// fetchedPartition is one partition's part of a Fetch response.
type fetchedPartition struct {
	topic  string
	index  int32
	from   int64             // the requested offset
	member *sessionPartition // nil without a session
	reader *partitionReader  // nil after an error
	code   int16
	bounds stream.Bounds

	preferred int32 // the preferred read replica, or -1
	selected  bool  // whether preferred is final

	next     uint64 // offset after the collected batches
	batches  []*encodedBatch
	shard    *stream.Shard // source of the batches
	records  int
	bytes    int
	maxBytes int
	full     bool // whether more records exist than fit
}

// fail records a partition's error. began is when the fetch started to work on the partition.
func (f *fetch) fail(p *fetchedPartition, err error, began time.Time) {
	if isOutage(err) && time.Since(began) > errorWait {
		f.c.outages.add(topicPartition{p.topic, p.index})
	}
	if p.reader != nil {
		p.reader.waiter.Store(nil)
		if !isOutOfRange(err) {
			p.reader.AvoidFollower()
		}
	}
	p.reader = nil
	if len(p.batches) == 0 { // otherwise the next fetch reports the error
		p.code = f.c.readErrorCode(p.topic, err)
	}
}

// fetch is a Fetch request in progress.
type fetch struct {
	c          *conn
	session    *fetchSession      // nil if there is none
	partitions []fetchedPartition // in the order of the request, unless that is incremental
	began      time.Time
	rack       string
	codecs     codecSet // the codecs that the response may contain

	bytes, maxBytes int
	vectoredBytes   int  // part of bytes that is not copied into the response buffer
	overhead        int  // upper limit of the response's size without its batches
	full            bool // whether a batch did not fit, so that reading further partitions would be wasted

	confirmTime  time.Duration // spent in confirmRetained
	electionTime time.Duration // spent waiting in attachAfterElection

	// The current turn has count partitions from index first on, wrapping around. Below the limits on readers, it has all.
	first, count int
}

func (c *conn) fetch(req *kmsg.FetchRequest) kmsg.Response {
	f := &fetch{c: c, began: time.Now(), rack: req.Rack, codecs: c.fetchCodecs(req.Version), maxBytes: min(int(req.MaxBytes), maxFetchBytes)}
	var rejection *kerr.Error
	f.session, rejection = c.useSession(req, f.began)
	if rejection != nil { // the client then sends a full request
		resp := kmsg.NewPtrFetchResponse()
		resp.ErrorCode = rejection.Code
		return resp
	}
	c.quota.Begin(&c.session, f.began, c.queue.HasUnsent())
	wait := min(time.Duration(req.MaxWaitMillis)*time.Millisecond, service.MaxReaderWait)
	ctx := c.polling.get(c.ctx, max(wait, 0)+service.RequestTimeout)
	c.readers.beginFetch()
	f.list(req)
	if len(f.partitions) == 0 && !isIncremental(req) { // a client closes its session with such a request
		wait = 0
	}
	f.open(ctx)
	if c.readers.limited {
		wait = min(wait, turnWait)
	}
	f.poll(ctx, int(req.MinBytes), wait)
	f.handBack()
	c.svc.Metrics.Kafka.VisitedPartitions.Add(float64(len(f.partitions)))
	if f.session != nil {
		f.endVisits(isIncremental(req))
		defer func() { c.srv.sessions.release(&c.sessionSlot, time.Now()) }()
	}
	sentAt := time.Now()
	err := f.respond(req)
	c.quota.End(f.bytes, sentAt)
	if err != nil {
		return c.fail(err)
	}
	return responseHandled
}

// list adds the partitions that the fetch visits first.
func (f *fetch) list(req *kmsg.FetchRequest) {
	f.overhead = responseOverhead
	if f.session != nil {
		f.listSession()
		return
	}
	count := 0
	for _, topic := range req.Topics {
		count += len(topic.Partitions)
	}
	f.partitions = make([]fetchedPartition, 0, count)
	for _, topic := range req.Topics {
		for _, wanted := range topic.Partitions {
			f.add(topicPartition{topic.Topic, wanted.Partition}, wanted.FetchOffset, wanted.PartitionMaxBytes)
		}
	}
}

// add appends a partition. The result is valid until the next call.
func (f *fetch) add(key topicPartition, offset int64, maxBytes int32) *fetchedPartition {
	n := len(f.partitions)
	f.overhead += partitionOverhead
	if n == 0 || f.partitions[n-1].topic != key.topic {
		f.overhead += topicOverhead + len(key.topic)
	}
	f.partitions = append(f.partitions, fetchedPartition{
		topic: key.topic, index: key.partition, from: offset, next: uint64(offset), maxBytes: int(maxBytes), preferred: -1,
	})
	return &f.partitions[n]
}

// inTurn returns the nth partition of the current turn.
func (f *fetch) inTurn(n int) *fetchedPartition { return &f.partitions[(f.first+n)%len(f.partitions)] }

// open gives the partitions their readers. At a limit on readers, it collects the records of the partitions so far and
// closes their readers, so that the others have a turn.
func (f *fetch) open(ctx context.Context) {
	rs, locating := &f.c.readers, f.c.locating.get(f.c.ctx, locateTimeout)
	if rs.limited {
		f.first, rs.limited = rs.rotation(len(f.partitions)), false
	}
	for range f.partitions {
		p := f.inTurn(f.count)
		err := f.openPartition(locating, p)
		if err != nil && isReaderLimit(err) && len(rs.open) > 0 {
			f.collect(ctx)
			for n := range f.count {
				f.inTurn(n).reader = nil
			}
			rs.endTurn()
			f.first, f.count = f.first+f.count, 0
			if time.Since(f.began) < service.MaxReaderWait { // on a fed shard, opening each partition takes a round trip
				locating = f.c.locating.get(f.c.ctx, locateTimeout)
			}
			err = f.openPartition(locating, p)
		}
		f.count++
		if err != nil {
			f.fail(p, err, f.began)
		}
	}
}

// openPartition sets p's reader. In a session, it arms the reader before the shard is read, so that no commit is missed.
func (f *fetch) openPartition(ctx context.Context, p *fetchedPartition) error {
	r, err := f.c.openReader(p.topic, p.index)
	if err != nil {
		return err
	}
	r.Zone = f.zone()
	if err := f.attachAfterElection(ctx, r, p.from); err != nil {
		return err
	}
	p.reader = r
	if f.session != nil {
		r.armed.Store(true)
	}
	return nil
}

// attachAfterElection is like conn.attach, but waits briefly while the shard is between two leaders.
//
// An error at that time could not send the client elsewhere, because Metadata has no other broker to name. franz-go then
// backs off for the partition, and meanwhile fetches its other partitions alone. If those are quiet, the partition waits for
// the end of that long poll, which is 5 s by default.
func (f *fetch) attachAfterElection(ctx context.Context, r *partitionReader, offset int64) error {
	c := f.c
	err := c.attach(ctx, r, offset)
	if !c.awaitsElection(r, err) {
		return err
	}
	began := time.Now()
	_ = c.svc.AwaitLeader(ctx, maxElectionWait-f.electionTime, func() bool { // attach reports a shutdown too
		err = c.attach(ctx, r, offset)
		return c.awaitsElection(r, err)
	})
	f.electionTime += time.Since(began)
	return err
}

// awaitsElection reports whether the error of attach means that r's shard may soon have a leader, and has none yet.
func (c *conn) awaitsElection(r *partitionReader, err error) bool {
	if !isOutage(err) || !c.svc.Cluster || c.svc.CutOff() {
		return false
	}
	st, err := c.svc.Lookup(service.StreamTarget(r.name))
	return err == nil && st.Durability == stream.Quorum && c.remoteLeader(st, r.partition) == ""
}

// poll collects records until there are minBytes of them, a partition has failed or the wait has passed.
func (f *fetch) poll(ctx context.Context, minBytes int, wait time.Duration) {
	c := f.c
	if c.longPoll == nil {
		c.longPoll = newLongPoll(c.ctx, c.svc.Polls())
	}
	f.setWaiter(c.longPoll)
	defer f.setWaiter(nil)
	for began := time.Now(); ; {
		f.openWoken()
		full, failed := f.collect(ctx)
		if failed {
			wait = min(wait, errorWait)
		}
		if c.quota.Starved() {
			if !c.quota.Await(began.Add(max(wait, errorWait)), c.svc.Polls().Done()) {
				return
			}
			f.full = false
			for i := range f.partitions {
				f.partitions[i].full = f.partitions[i].preferred >= 0
			}
			continue
		}
		if full || f.bytes >= min(minBytes, max(f.maxBytes, 1)) || !c.longPoll.wait(began.Add(wait)) {
			return
		}
	}
}

func (f *fetch) setWaiter(waiter *longPoll) {
	if f.session != nil {
		f.c.readers.woken.waiter.Store(waiter)
	}
	for i := range f.partitions {
		if r := f.partitions[i].reader; r != nil {
			r.waiter.Store(waiter)
		}
	}
}

// collect adds the available records. It starts at another partition for each request, so that none starves.
func (f *fetch) collect(ctx context.Context) (full, failed bool) {
	start := 0
	if !f.c.readers.limited && f.first == 0 { // otherwise open has chosen the order
		start = f.c.readers.rotation(f.count)
	}
	for n := range f.count {
		p := f.inTurn((start + n) % f.count)
		if p.reader != nil && !p.full {
			err := f.collectPartition(ctx, p)
			if errors.Is(err, errLeaderChanged) && len(p.batches) == 0 {
				err = f.followLeader(ctx, p)
			}
			if isOutOfRange(err) {
				err = f.recheckOffset(ctx, p)
			}
			if err != nil {
				f.fail(p, err, f.began)
			}
		}
		full, failed = full || p.full, failed || p.reader == nil
	}
	return full || f.full, failed
}

// followLeader continues with a partition whose leader has changed during the fetch. If the client can reach the new leader, it
// fails as soon as Metadata can name that leader.
func (f *fetch) followLeader(ctx context.Context, p *fetchedPartition) error {
	locating, cancel := context.WithTimeout(f.c.ctx, locateTimeout) // renewing conn.locating would cancel the context of open
	defer cancel()
	if err := f.attachAfterElection(locating, p.reader, int64(p.next)); err != nil {
		return err
	}
	return f.collectPartition(ctx, p)
}

// recheckOffset asks the leader about an offset that is outside the local bounds. Those can be stale, or retention may
// have removed only control records. With OFFSET_OUT_OF_RANGE, a consumer would by default skip to the end.
func (f *fetch) recheckOffset(ctx context.Context, p *fetchedPartition) error {
	name, err := f.c.streamName(p.topic)
	if err != nil {
		return err
	}
	leader, readable, err := f.c.session.CheckLeaderOffset(ctx, name, uint32(p.index), p.next)
	if err != nil {
		return err
	}
	if !readable {
		return errOutOfRange
	}
	p.next = max(p.next, leader.Oldest)
	if err := f.collectPartition(ctx, p); !isOutOfRange(err) {
		return err
	}
	return errorf(kerr.NotLeaderForPartition, "this broker's copy of the shard lacks the offset")
}

func (f *fetch) collectPartition(ctx context.Context, p *fetchedPartition) (err error) {
	r := p.reader
	bounds, err := r.bounds(ctx, p.next)
	if err != nil {
		return err
	}
	p.bounds = bounds
	if f.preferFollower(p) {
		return nil
	}
	for p.next < min(bounds.End, bounds.Mark) {
		if f.bytes == 0 && !f.full {
			f.full = !f.c.quota.MayRead()
			f.shrink()
		}
		room := min(p.maxBytes-p.bytes, f.maxBytes-f.bytes)
		p.full = f.full || f.lacksRoomForRead(r, p.next, room)
		if p.full {
			return nil
		}
		if f.needsConfirmation(p) {
			if f.confirmTime >= maxConfirmTime {
				p.full = true
				return nil
			}
			if err := f.confirmRetained(ctx, p); err != nil {
				return err
			}
		}
		batches, err := f.c.readBatches(ctx, r, p.next, bounds, room, f.codecs)
		if len(batches) == 0 {
			return err
		}
		if err := r.CheckFields(ctx); err != nil {
			return err
		}
		for _, whole := range batches {
			b := whole.cut(p.next, f.cutAt(p))
			size := len(b.data)
			charged := f.bytes+size > service.RequestOverhead
			if charged && f.bytes > 0 {
				f.shrink()
			}
			// The first batch of a response may exceed the limits, so that the client always makes progress.
			p.full = f.bytes > 0 && size > min(p.maxBytes-p.bytes, f.maxBytes-f.bytes)
			if p.full {
				f.full = size > f.maxBytes-f.bytes
				return nil
			}
			if charged && !f.charge(size) {
				p.full, f.full = true, true
				return nil
			}
			p.batches = append(p.batches, b)
			p.bytes += size
			f.bytes += size
			p.next, r.next = b.next, b.next
			p.shard, p.records = r.shard, p.records+b.records
			if b.vectored() {
				f.vectoredBytes += size
			}
			if r.mayLag && !r.OnFollower() {
				r.detour.bytes += int64(size)
			}
			p.full = b.next < whole.next
			if p.full {
				return nil
			}
		}
	}
	return nil
}

// cutAt returns the size to which p's next batches are cut. Cutting copies them, so it is used only for a partition's first
// batches, if the request's limits are too small for them.
func (f *fetch) cutAt(p *fetchedPartition) int {
	if p.bytes > 0 {
		return math.MaxInt
	}
	return min(p.maxBytes, f.maxBytes)
}

// lacksRoomForRead reports whether a read at offset would be wasted. An empty response always takes a batch.
func (f *fetch) lacksRoomForRead(r *partitionReader, offset uint64, room int) bool {
	return f.bytes > 0 && (room <= 0 || f.isNearlyAllowed(r, offset))
}

// isNearlyAllowed reports whether the rest of a slow or unproven consumer's allowance is too small for a read of the log
// at offset. The read's first batch would probably not fit.
func (f *fetch) isNearlyAllowed(r *partitionReader, offset uint64) bool {
	limited := !f.c.quota.Prompt() && f.bytes > service.RequestOverhead
	return limited && f.c.quota.Allowance()-f.bytes < encodedBatchBytes && r.shard.BatchLog(offset) != nil
}

// shrink lowers the response's limit to the consumer's allowance, which changes while other fetches collect records.
func (f *fetch) shrink() { f.maxBytes = min(f.maxBytes, f.c.quota.Allowance()) }

// charge adds a batch to the consumer's quota, and reports whether it fits. The quota includes the overhead.
func (f *fetch) charge(size int) bool {
	if f.bytes == 0 {
		return f.c.quota.GrowFirst(f.overhead + size)
	}
	return f.c.quota.Grow(f.overhead + f.bytes + size)
}
