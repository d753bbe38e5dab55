package groups

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// sharedPollInterval is how often a waiting poll of a Postgres stream checks for changes made through other brokers.
const sharedPollInterval = time.Second

// Client describes the sender of a poll.
type Client struct {
	Subject string
	// Connection identifies the client's connection. Newer connections have higher values.
	Connection uint64
	Offer      wire.Offer
	// Reserve charges the records' size to the client's memory budget. If it fails, the records are not claimed.
	Reserve func(bytes int64) error
}

// Poll claims records. If there are none, it waits up to the poll's wait time or until ctx ends, and may return none.
func (c *Coordinator) Poll(ctx context.Context, shard *stream.Shard, m *wire.GroupPoll, from *Client) ([]wire.GroupRecord, error) {
	if err := validateName(m.Group); err != nil {
		return nil, err
	}
	if m.Consumer != nil && (*m.Consumer == "" || len(*m.Consumer) > maxConsumerBytes) {
		return nil, invalidError("a consumer name must have 1 to %d bytes", maxConsumerBytes)
	}
	r := pollRequest{c.acquireQueue(shard, m.Group), m, from}
	defer c.releaseQueue(r.queue)
	timeout := time.After(m.Target().Wait)
	for waited := false; ; waited = true {
		changed := r.nextChange()
		records, recheck, err := r.attempt(ctx)
		if waited && errors.Is(err, stream.ErrNotLeader) {
			return nil, nil // leadership moved during the wait; the client's next poll finds the new leader
		}
		if err != nil || len(records) > 0 || m.MaxRecords == 0 || m.WaitMS == 0 {
			return records, err
		}
		select {
		case <-changed:
		case <-time.After(recheck):
		case <-timeout:
			return nil, nil
		case <-ctx.Done():
			return nil, nil
		}
	}
}

type pollRequest struct {
	*queue
	*wire.GroupPoll
	*Client
}

// attempt polls once. recheck is how long to wait before polling again if the queue is not woken.
func (r pollRequest) attempt(ctx context.Context) (records []wire.GroupRecord, recheck time.Duration, err error) {
	recheck = maxVisibility
	if sharedStore(r.shard) != nil {
		// Align the deadline to the interval, so that concurrent polls wake together and share a transaction.
		recheck = time.Until(time.Now().Add(sharedPollInterval).Truncate(sharedPollInterval))
	}
	err = r.submit(ctx, &operation{isPoll: true, apply: func(batch context.Context, g *group, at shardView) error {
		p := r.newPoll(batch)
		if ctx.Err() != nil {
			p.maxRecords = 0
		}
		err := g.poll(at, p)
		if records = p.records; len(records) > 0 {
			return nil // return the claimed records; if a read failed, the next poll reports it
		}
		if deadline := g.nextDeadline(); deadline > at.now {
			recheck = min(recheck, time.Duration(deadline-at.now)*time.Millisecond)
		}
		return err
	}})
	if err != nil {
		return nil, 0, err
	}
	slices.SortFunc(records, func(a, b wire.GroupRecord) int { return cmp.Compare(a.Offset, b.Offset) })
	if !r.Offer.Features.Has(wire.FeatureGroupSkipped) {
		for i := range records {
			records[i].SkippedBefore = 0
		}
	}
	return records, recheck, nil
}

func (r pollRequest) newPoll(ctx context.Context) *poll {
	p := &poll{
		read: func(from, end uint64, maxRecords, maxBytes int) ([]wire.GroupRecord, uint64, error) {
			return r.read(ctx, stream.ReadOptions{From: from, End: end, MaxRecords: maxRecords, MaxBytes: maxBytes})
		},
		visibilityMS: cmp.Or(clampMillis(r.VisibilityMS), uint64(defaultVisibility.Milliseconds())),
		maxAttempts:  cmp.Or(r.MaxAttempts, defaultAttempts),
		maxRecords:   int(min(r.MaxRecords, maxPollRecords)), maxBytes: maxPollBytes, size: jsonSize,
	}
	if r.Offer.FeaturesHi.Has(wire.FeatureHiMultiplex) {
		p.size = binarySize
	}
	if r.Packed {
		p.maxRecords = int(min(r.MaxRecords, maxPackedRecords))
	}
	if r.Consumer != nil {
		sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(r.Subject), r.Subject, *r.Consumer))
		p.owner, p.reclaim = owner{binary.BigEndian.Uint64(sum[:]) | 1, r.Connection}, r.Reclaim
	}
	return p
}

func binarySize(r *wire.GroupRecord) int {
	return len(r.Payload) + len(r.Key) + len(r.Headers) + len(r.Publisher)
}

func jsonSize(r *wire.GroupRecord) int {
	return base64.StdEncoding.EncodedLen(binarySize(r)) + len(`\u0000`)*len(r.Publisher)
}

// read returns records with the fields that the client asked for, and the offset at which to continue.
func (r pollRequest) read(ctx context.Context, o stream.ReadOptions) ([]wire.GroupRecord, uint64, error) {
	page, next, err := r.shard.Read(ctx, o)
	if outside, ok := errors.AsType[*stream.CursorError](err); ok {
		// Retention has just removed the records (skip them), or this broker has not read them from the database yet.
		return nil, min(max(o.From, outside.Available), o.End), nil
	}
	if err != nil || len(page) == 0 {
		return nil, next, err
	}
	// Clients with FeatureHiGroupBatch request metadata in each poll. Other clients negotiate it for the connection.
	times, publishers := r.Metadata, r.Metadata
	if !r.Offer.FeaturesHi.Has(wire.FeatureHiGroupBatch) {
		times, publishers = r.Offer.Features.Has(wire.FeatureRecordTimestamps), r.Offer.Features.Has(wire.FeatureGroupPublisher)
	}
	records, bytes := make([]wire.GroupRecord, len(page)), 0
	for i := range page {
		in, out := &page[i], &records[i]
		out.Offset, out.Payload = in.Offset, in.Payload
		if times {
			out.TimestampMicros = in.TimeMicros
		}
		if publishers {
			out.Publisher = string(in.Publisher)
		}
		if r.Metadata {
			out.Keyed, out.Key, out.Headers = in.Keyed, in.Key, in.Headers
		}
		bytes += in.Size()
	}
	return records, next, r.Reserve(int64(bytes))
}
