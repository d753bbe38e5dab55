package kafka

import (
	"context"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/bufpool"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/stream"
)

const (
	// maxFetchBytes limits a response, unless its first batch is larger.
	maxFetchBytes = 4<<20 - 256<<10
	// locateTimeout limits the time in which a fetch finds its shards, and ListOffsets each shard, so that one without a
	// leader delays the others only briefly.
	locateTimeout = 2 * time.Second
	// errorWait is how long a response with transient errors waits for records, so that the client does not spin.
	errorWait = 100 * time.Millisecond
	// turnWait limits the wait of a fetch whose partitions take turns, because it watches only those of the last turn.
	turnWait = 500 * time.Millisecond
	// minVectoredBytes is the size from which a batch is written directly from the cache. A smaller one is cheaper to copy.
	minVectoredBytes = 4 << 10
	// unprovenUnsentBytes limits the kernel's queue for a response that the consumer may be slow to read. The write then
	// blocks instead, so that the response stays charged to the consumer's quota.
	unprovenUnsentBytes = 16 << 10
)

var _ = handle(4, 12, (*conn).fetch).allowWide()

// fetchedPartition is one partition's part of a Fetch response.
type fetchedPartition struct {
	topic  string
	index  int32
	reader *partitionReader // nil after an error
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

func (f *fetch) fail(p *fetchedPartition, err error) {
	if isOutage(err) && time.Since(f.began) > errorWait {
		f.c.outages.add(topicPartition{p.topic, p.index})
	}
	if p.reader != nil {
		p.reader.waiter.Store(nil)
		if !isOutOfRange(err) {
			p.reader.AvoidFollower()
		}
	}
	if p.reader = nil; len(p.batches) == 0 { // otherwise the next fetch reports the error
		p.code = f.c.readErrorCode(p.topic, err)
	}
}

// fetch is a Fetch request in progress.
type fetch struct {
	c          *conn
	partitions []fetchedPartition // in the order of the request
	began      time.Time
	rack       string
	codecs     codecSet // the codecs that the response may contain

	bytes, maxBytes int
	vectoredBytes   int  // part of bytes that is not copied into the response buffer
	overhead        int  // upper limit of the response's size without its batches
	full            bool // whether a batch did not fit, so that reading further partitions would be wasted

	// The current turn has count partitions from index first on, wrapping around. Below the limits on readers, it has all.
	first, count int
}

func (c *conn) fetch(req *kmsg.FetchRequest) kmsg.Response {
	if req.SessionEpoch > 0 { // an incremental request needs a session, and none is ever created
		resp := kmsg.NewPtrFetchResponse()
		resp.ErrorCode = kerr.FetchSessionIDNotFound.Code
		return resp
	}
	f := &fetch{c: c, began: time.Now(), rack: req.Rack, codecs: c.fetchCodecs(req.Version), maxBytes: min(int(req.MaxBytes), maxFetchBytes)}
	c.quota.Begin(&c.session, f.began, c.queue.HasUnsent())
	wait := min(time.Duration(req.MaxWaitMillis)*time.Millisecond, service.MaxReaderWait)
	ctx := c.polling.get(c.ctx, max(wait, 0)+service.RequestTimeout)
	f.list(req)
	if f.open(ctx); c.readers.limited {
		wait = min(wait, turnWait)
	}
	f.poll(ctx, int(req.MinBytes), wait)
	f.handBack()
	sentAt := time.Now()
	err := f.respond(req)
	if c.quota.End(f.bytes, sentAt); err != nil {
		return c.fail(err)
	}
	return responseHandled
}

// list adds the partitions of the request.
func (f *fetch) list(req *kmsg.FetchRequest) {
	count := 0
	for _, topic := range req.Topics {
		count, f.overhead = count+len(topic.Partitions), f.overhead+len(topic.Topic)+8
	}
	f.partitions, f.overhead = make([]fetchedPartition, 0, count), f.overhead+64+48*count
	for _, topic := range req.Topics {
		for _, wanted := range topic.Partitions {
			p := fetchedPartition{topic: topic.Topic, index: wanted.Partition, next: uint64(wanted.FetchOffset), maxBytes: int(wanted.PartitionMaxBytes), preferred: -1}
			f.partitions = append(f.partitions, p)
		}
	}
}

// inTurn returns the nth partition of the current turn.
func (f *fetch) inTurn(n int) *fetchedPartition { return &f.partitions[(f.first+n)%len(f.partitions)] }

// open gives the partitions their readers. At a limit on readers, it collects the records of the partitions so far and
// closes their readers, so that the others have a turn.
func (f *fetch) open(ctx context.Context) {
	rs, locating := &f.c.readers, f.c.locating.get(f.c.ctx, locateTimeout)
	if rs.beginFetch(); rs.limited {
		f.first, rs.limited = rs.rotation(len(f.partitions)), false
	}
	for range f.partitions {
		p := f.inTurn(f.count)
		r, err := f.c.openPartition(locating, p.topic, p.index, int64(p.next), f.zone())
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
			r, err = f.c.openPartition(locating, p.topic, p.index, int64(p.next), f.zone())
		}
		if p.reader, f.count = r, f.count+1; err != nil {
			f.fail(p, err)
		}
	}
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
			if isOutOfRange(err) {
				err = f.recheckOffset(ctx, p)
			}
			if err != nil {
				f.fail(p, err)
			}
		}
		full, failed = full || p.full, failed || p.reader == nil
	}
	return full || f.full, failed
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
	if p.bounds = bounds; f.preferFollower(p) {
		return nil
	}
	for p.next < min(bounds.End, bounds.Mark) {
		if f.bytes == 0 && !f.full {
			f.full = !f.c.quota.MayRead()
			f.shrink()
		}
		room := min(p.maxBytes-p.bytes, f.maxBytes-f.bytes)
		if p.full = f.full || f.bytes > 0 && (room <= 0 || f.isNearlyAllowed(r, p.next)); p.full {
			return nil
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
			if p.full = f.bytes > 0 && size > min(p.maxBytes-p.bytes, f.maxBytes-f.bytes); p.full {
				f.full = size > f.maxBytes-f.bytes
				return nil
			}
			if charged && !f.charge(size) {
				p.full, f.full = true, true
				return nil
			}
			p.batches, p.bytes, f.bytes = append(p.batches, b), p.bytes+size, f.bytes+size
			p.next, r.next = b.next, b.next
			p.shard, p.records = r.shard, p.records+b.records
			if b.vectored() {
				f.vectoredBytes += size
			}
			if r.mayLag && !r.OnFollower() {
				r.detour.bytes += int64(size)
			}
			if p.full = b.next < whole.next; p.full {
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

// isNearlyAllowed reports whether the rest of a slow or unproven consumer's allowance is too small for a read of the log
// at offset. The read's first batch would probably not fit.
func (f *fetch) isNearlyAllowed(r *partitionReader, offset uint64) bool {
	return !f.c.quota.Prompt() && f.bytes > service.RequestOverhead && f.c.quota.Allowance()-f.bytes < encodedBatchBytes &&
		r.shard.BatchLog(offset) != nil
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

// vectored reports whether b is written from the cache, instead of being copied into the response buffer.
func (b *encodedBatch) vectored() bool { return len(b.data) >= minVectoredBytes }

// respond encodes the response itself, because package kmsg would need each partition's batches copied into one slice.
func (f *fetch) respond(req *kmsg.FetchRequest) error {
	v, flexible, size := req.Version, req.IsFlexible(), f.bytes+f.overhead
	owner := f.c.quota.Owner()
	if f.bytes <= service.RequestOverhead && f.overhead > service.RequestOverhead { // otherwise the quota includes the overhead
		if e := f.c.session.ReserveResponse(int64(size)); e != nil {
			return e
		}
		defer f.c.session.ReleaseResponse(int64(size))
		owner = f.c.session.ResponseOwner()
	}
	buf := bufpool.Take(size - f.vectoredBytes)
	defer buf.Give()
	appendLen, appendString, noTags := kbin.AppendArrayLen, kbin.AppendString, ""
	if flexible {
		appendLen, appendString, noTags = kbin.AppendCompactArrayLen, kbin.AppendCompactString, "\x00"
	}
	out := kbin.AppendInt32(appendResponseHeader(buf.B, f.c.header.correlationID, flexible), 0) // throttle time
	if v >= 7 {
		out = kbin.AppendInt32(kbin.AppendInt16(out, 0), 0) // error code and session ID
	}
	out = appendLen(out, len(req.Topics))
	var frame vectoredFrame // the response before out
	_, isTCP := f.c.raw.Conn.(*net.TCPConn)
	rest := f.partitions
	for _, topic := range req.Topics {
		out = appendLen(appendString(out, topic.Topic), len(topic.Partitions))
		for i := range topic.Partitions {
			p := &rest[i]
			end, oldest := int64(p.bounds.End), int64(p.bounds.Oldest)
			if p.code != 0 {
				end, oldest = -1, -1
			} else if from := topic.Partitions[i].FetchOffset; from < oldest && oldest == end && p.bytes == 0 {
				end, oldest = from, from // only removed control records follow, so the client has reached the end
			}
			out = kbin.AppendInt16(kbin.AppendInt32(out, p.index), p.code)
			if out = kbin.AppendInt64(kbin.AppendInt64(out, end), end); v >= 5 { // high watermark and last stable offset
				out = kbin.AppendInt64(out, oldest)
			}
			if out = appendLen(out, 0); v >= 11 { // aborted transactions
				out = kbin.AppendInt32(out, p.preferred)
			}
			if out = appendLen(out, p.bytes); isTCP && f.c.srv.cfg.TLS == nil {
				f.c.srv.batches.files.noteFetch(p.batches)
			}
			f.c.svc.CountDelivery(p.shard, service.Delivery{Bytes: p.bytes, Records: p.records})
			for _, b := range p.batches {
				if b.vectored() {
					frame.addBytes(out)
					frame.addBatch(b)
					out = out[len(out):]
				} else {
					out = append(out, b.data...)
				}
			}
			out = append(out, noTags...)
		}
		out, rest = append(out, noTags...), rest[len(topic.Partitions):]
	}
	f.c.svc.Metrics.Kafka.FetchedBytes.Add(float64(f.bytes))
	if out = append(out, noTags...); frame.size == 0 && len(out) <= maxTLSRecordBytes {
		return f.c.write(setSize(out))
	}
	frame.addBytes(out)
	limit := 0
	if !f.c.quota.Proven(f.bytes) {
		limit, frame.spans = unprovenUnsentBytes, nil // a corked socket could hold back more than the limit
	}
	return f.c.writeLimited(&frame, owner, limit)
}

// writeLimited is like writeVectored, with a limit on the socket's unsent bytes, or 0 for the system's default.
func (c *conn) writeLimited(frame *vectoredFrame, owner *service.Budget, limit int) error {
	if limit != c.unsentLimit {
		c.unsentLimit = limit
		c.raw.LimitUnsent(limit)
	}
	if limit > 0 {
		defer c.liftUnsentLimitLater()()
	}
	return c.writeVectored(frame, owner)
}

// liftUnsentLimitLater lets the kernel queue the rest of a response after half of the write timeout, unless memory is
// short. A consumer that prefetches can then pause for longer than the timeout. Call stop after the write.
func (c *conn) liftUnsentLimitLater() (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(c.srv.cfg.WriteTimeout/2, func() {
		defer close(done)
		if !c.queue.UnderPressure() {
			c.unsentLimit = 0
			c.raw.LimitUnsent(0)
		}
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}
