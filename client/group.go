package client

import (
	"context"
	"math"
	"time"

	"felix.dev/felix/broker/wire"
)

// Group gives direct access to a consumer group, which has separate state on each shard. Most applications use
// Client.Consume instead. A method returns after its effect is durable. All methods are safe for concurrent use.
type Group struct {
	client *Client
	stream Stream
	name   string
}

// Group returns a handle to a consumer group. It sends no request.
func (c *Client) Group(s Stream, name string) *Group { return &Group{c, s, name} }

// Delivery is a record that a consumer has claimed. It remains valid after later polls. Payload shares memory with the
// poll response, so retaining Payload keeps the whole response in memory.
type Delivery struct {
	Shard   uint32
	Offset  uint64
	Payload []byte
	// Attempts counts the deliveries of the record, including this one, so it starts at 1.
	Attempts uint32
	// Skipped counts the offsets before this one that were not delivered: control records, gaps left by a restore, and
	// records that retention removed.
	Skipped uint64
	// Metadata is nil unless it was requested.
	Metadata *Metadata
	// Incarnation distinguishes the record's stream from other streams that had the same name. Ack, Nack, Extend and
	// DeadLetter fail with code not_found after the record's stream is deleted. Incarnation is empty if the broker or
	// relay is too old to report it.
	Incarnation string
}

// PollOptions configures Group.Poll.
type PollOptions struct {
	// MaxRecords limits the records returned. Defaults to 1. A poll returns at most 3,000 records and about 4 MiB.
	MaxRecords int
	// Wait is how long to wait for the first record, up to 30s. If none arrives, Poll returns an empty result.
	Wait time.Duration
	// Visibility is how long the returned records stay claimed before redelivery, up to 12h. Defaults to 30s.
	Visibility time.Duration
	// MaxAttempts is the delivery limit. A record at the limit becomes a dead letter when it is next due. Defaults to
	// 5.
	MaxAttempts uint32
	// Consumer optionally names the consumer. With Reclaim, the first poll of a connection takes over the claims that
	// were made under this name on older connections.
	Consumer string
	Reclaim  bool
	// Metadata requests each record's metadata in Delivery.Metadata.
	Metadata bool
}

// GroupInfo is a group's progress on one shard.
type GroupInfo struct {
	Exists bool
	// Committed is the offset below which all records are finished, and Tail is the shard's end offset.
	Committed, Tail uint64
	// Lag counts the unfinished records, including InFlight and Owed.
	Lag uint64
	// InFlight counts claimed and delayed records, and Owed counts those that are due for redelivery.
	InFlight, Owed uint64
	DeadLetters    uint64
}

func (g *Group) ref(shard uint32) wire.GroupRef {
	return wire.GroupRef{StreamRef: g.client.streamRef(g.stream), Shard: shard, Group: g.name}
}

// refForIncarnation is like ref, but restricts the request to the given incarnation of the stream, if one is given.
func (g *Group) refForIncarnation(incarnation string, shard uint32) wire.GroupRef {
	ref := g.ref(shard)
	ref.Incarnation = incarnation
	return ref
}

func (g *Group) send(ctx context.Context, request wire.ShardRequest) error {
	_, err := call[*wire.CacheOK](ctx, g.client, request)
	return err
}

func ceilMillis(d time.Duration) uint64 {
	return (uint64(max(d, 0)) + uint64(time.Millisecond) - 1) / uint64(time.Millisecond)
}

// Poll claims and returns records of one shard. If the group does not exist, Poll creates it at the oldest record.
func (g *Group) Poll(ctx context.Context, shard uint32, o PollOptions) ([]Delivery, error) {
	deliveries, _, err := g.poll(ctx, g.ref(shard), o)
	return deliveries, err
}

// poll implements Poll, and also returns the incarnation of the stream that responded.
func (g *Group) poll(ctx context.Context, ref wire.GroupRef, o PollOptions) ([]Delivery, string, error) {
	request := &wire.GroupPoll{
		GroupRef: ref, MaxRecords: uint32(min(max(o.MaxRecords, 1), math.MaxInt32)), WaitMS: ceilMillis(o.Wait),
		VisibilityMS: ceilMillis(o.Visibility), MaxAttempts: o.MaxAttempts, Reclaim: o.Reclaim, Metadata: o.Metadata, Packed: true,
	}
	if o.Consumer != "" {
		request.Consumer = &o.Consumer
	}
	response, err := call[*wire.GroupRecords](ctx, g.client, request)
	if err != nil {
		return nil, "", err
	}
	deliveries := make([]Delivery, 0, min(int(request.MaxRecords), wire.MaxGroupBatch, len(response.Packed)/64))
	add := func(r wire.GroupRecord) {
		d := Delivery{
			Shard: ref.Shard, Offset: r.Offset, Payload: r.Payload, Attempts: r.Attempts, Skipped: r.SkippedBefore,
			Incarnation: response.Incarnation,
		}
		if o.Metadata {
			d.Metadata = NewMetadata(wire.Attributes{
				TimeMicros: r.TimestampMicros, Publisher: []byte(r.Publisher), Keyed: r.Keyed, Key: r.Key, Headers: r.Headers,
			})
		}
		deliveries = append(deliveries, d)
	}
	for _, r := range response.Records {
		add(r)
	}
	if err := wire.UnpackGroupRecords(response.Packed, add); err != nil {
		return nil, "", &ProtocolError{Where: whereControl, Err: err}
	}
	return deliveries, response.Incarnation, nil
}

// Ack acknowledges a record, even if its claim has expired. It is idempotent.
func (g *Group) Ack(ctx context.Context, d Delivery) error {
	return g.send(ctx, &wire.GroupAck{GroupRef: g.refForIncarnation(d.Incarnation, d.Shard), Offset: d.Offset})
}

// Nack returns a record for redelivery after delay. It fails with code stale_claim if the claim has ended.
func (g *Group) Nack(ctx context.Context, d Delivery, delay time.Duration) error {
	return g.send(ctx, &wire.GroupNack{GroupRef: g.refForIncarnation(d.Incarnation, d.Shard), Offset: d.Offset, Attempts: d.Attempts, DelayMS: ceilMillis(delay)})
}

// Extend makes a claim expire after the given length of time, counted from now and capped at 12h. It fails with code
// stale_claim if the claim has ended.
func (g *Group) Extend(ctx context.Context, d Delivery, length time.Duration) error {
	_, err := call[*wire.GroupExtended](ctx, g.client,
		&wire.GroupExtend{GroupRef: g.refForIncarnation(d.Incarnation, d.Shard), Offset: d.Offset, Attempts: d.Attempts, ExtendMS: ceilMillis(length)})
	return err
}

// DeadLetter makes a record a dead letter without further attempts.
func (g *Group) DeadLetter(ctx context.Context, d Delivery) error {
	return g.send(ctx, &wire.GroupDeadLetter{GroupRef: g.refForIncarnation(d.Incarnation, d.Shard), Offset: d.Offset})
}

// DeadLetters returns the offsets of a shard's dead letters in ascending order.
func (g *Group) DeadLetters(ctx context.Context, shard uint32) ([]uint64, error) {
	response, err := call[*wire.GroupDeadLetterList](ctx, g.client, &wire.GroupDeadLetters{GroupRef: g.ref(shard)})
	if err != nil {
		return nil, err
	}
	return response.Offsets, nil
}

// Redrive queues a dead letter for redelivery and resets its delivery count.
func (g *Group) Redrive(ctx context.Context, shard uint32, offset uint64) error {
	return g.send(ctx, &wire.GroupRedrive{GroupRef: g.ref(shard), Offset: offset})
}

// Discard removes a record from the group's dead letters without redelivering it.
func (g *Group) Discard(ctx context.Context, shard uint32, offset uint64) error {
	return g.send(ctx, &wire.GroupDiscard{GroupRef: g.ref(shard), Offset: offset})
}

// Create creates the group at the given position if it does not exist, and returns the group's cursor.
func (g *Group) Create(ctx context.Context, shard uint32, start Start) (offset uint64, created bool, err error) {
	return g.seek(ctx, shard, start, true)
}

// Seek moves the group's cursor to the given position and returns its offset. It drops claims but keeps dead letters.
func (g *Group) Seek(ctx context.Context, shard uint32, start Start) (uint64, error) {
	offset, _, err := g.seek(ctx, shard, start, false)
	return offset, err
}

func (g *Group) seek(ctx context.Context, shard uint32, start Start, ifNew bool) (offset uint64, moved bool, err error) {
	response, err := call[*wire.GroupPosition](ctx, g.client, &wire.GroupSeek{GroupRef: g.ref(shard), Start: start.wire(), IfNew: ifNew})
	if err != nil {
		return 0, false, err
	}
	return response.Offset, response.Moved, nil
}

// Describe returns the group's progress on a shard.
func (g *Group) Describe(ctx context.Context, shard uint32) (GroupInfo, error) {
	r, err := call[*wire.GroupInfo](ctx, g.client, &wire.GroupDescribe{GroupRef: g.ref(shard)})
	if err != nil {
		return GroupInfo{}, err
	}
	info := GroupInfo{Tail: r.Tail, Lag: r.Lag, InFlight: r.InFlight, Owed: r.Owed, DeadLetters: r.DeadLetters}
	if r.Committed != nil {
		info.Exists, info.Committed = true, *r.Committed
	}
	return info, nil
}

// Delete removes the group from a shard and reports whether the group existed. A running consumer recreates the group.
func (g *Group) Delete(ctx context.Context, shard uint32) (bool, error) {
	response, err := call[*wire.GroupDeleted](ctx, g.client, &wire.GroupDelete{GroupRef: g.ref(shard)})
	return err == nil && response.Existed, err
}
