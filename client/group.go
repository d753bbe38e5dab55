package client

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"felix.dev/felix/broker/wire"
)

// legacyMaxAttempts is the default limit on deliveries at a broker that does not apply group policies.
const legacyMaxAttempts = 5

// Group gives direct access to a consumer group, which has separate state on each shard. Most applications use
// Client.Consume instead. A method returns after its effect is durable. All methods are safe for concurrent use.
type Group struct {
	client *Client
	stream Stream
	name   string
	losses *pendingLosses
}

// pendingLosses stores the losses that polls without records have reported, until a Delivery can carry them.
type pendingLosses struct {
	mu      sync.Mutex
	byShard map[uint32]uint64
}

func (p *pendingLosses) report(shard uint32, lost uint64, deliveries []Delivery) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(deliveries) > 0 {
		deliveries[0].Lost = p.byShard[shard] + lost
		delete(p.byShard, shard)
	} else if lost > 0 {
		p.byShard[shard] += lost
	}
}

// Group returns a handle to a consumer group. It sends no request.
func (c *Client) Group(s Stream, name string) *Group {
	return &Group{client: c, stream: s, name: name, losses: &pendingLosses{byShard: map[uint32]uint64{}}}
}

// Delivery is a record that a consumer has claimed. It remains valid after later polls. Payload shares memory with the
// poll response, so retaining Payload keeps the whole response in memory.
type Delivery struct {
	Shard   uint32
	Offset  uint64
	Payload []byte
	// Attempts counts the deliveries of the record, including this one, so it starts at 1. It can exceed the group's
	// MaxAttempts, because a delivery is no failed attempt if another record crashed the consumer.
	Attempts uint32
	// LastAttempt reports that the record becomes a dead letter if this attempt fails.
	LastAttempt bool
	// Skipped counts the offsets before this one that were not delivered: control records, gaps left by a restore, and
	// records that retention removed. Use Lost to detect a loss.
	Skipped uint64
	// Metadata is nil unless the poll or Config.Defaults requested it.
	Metadata *Metadata
	// Incarnation distinguishes the record's stream from other streams that had the same name. Ack, Nack, Extend and
	// DeadLetter fail with code not_found after the record's stream is deleted. Incarnation is empty if the broker or
	// relay is too old to report it.
	Incarnation string
	// Lost counts the shard's records that retention or a trim removed before the group finished them, since the last
	// report. Each loss is reported once, to one consumer. It is 0 if the broker does not apply group policies.
	Lost uint64
}

// PollOptions configures Group.Poll.
type PollOptions struct {
	// MaxRecords limits the records returned. Defaults to 1. A poll returns at most 3,000 records and about 4 MiB.
	MaxRecords int
	// Wait is how long to wait for the first record, up to 30s. If none arrives, Poll returns an empty result.
	Wait time.Duration
	// Visibility is how long the returned records stay claimed before redelivery, up to 12h. Defaults to the
	// group's policy, or to 30s if the broker does not apply policies.
	Visibility time.Duration
	// MaxAttempts is the number of failed attempts after which a record becomes a dead letter. Defaults to the group's
	// policy, or to 5 if the broker does not apply policies.
	MaxAttempts uint32
	// Consumer optionally names the consumer. With Reclaim, the first poll of a connection takes over the claims that
	// were made under this name on older connections.
	Consumer string
	Reclaim  bool
	// Metadata requests each record's metadata in Delivery.Metadata.
	Metadata bool
	// NoMetadata keeps Config.Defaults from setting Metadata, which saves bytes and allocations.
	NoMetadata bool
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

	// The remaining fields are zero if the broker does not apply group policies.

	// Settings is also set on an added shard that the group has not polled yet, where Exists is false.
	Settings GroupSettings
	// Lost counts the records that retention, compaction or a trim removed before the group finished them. On a Quorum stream, it can
	// be too high by one for each leader change among them.
	Lost uint64
	// Waiting counts the records that an ordered group has read and that wait for an earlier record of their key.
	Waiting uint64
	// Held reports that an ordered group delays records of this shard until earlier records are finished,
	// because shards were added or the group has just become ordered.
	Held bool
	// AddingShards reports that the shard is held because an addition of shards is in progress or was interrupted.
	AddingShards bool
	// DeadLetterBytes is the size of the records that the group stores for dead letters and redriven records.
	DeadLetterBytes uint64
	// DeferredReason is why an unfinished record could not become a dead letter on the last attempt to create one:
	// "too_many_dead_letters", "dead_letter_bytes", "memory_full" or "storage". It is empty once the last such record
	// is finished, and after a leader change until the next failure.
	DeferredReason string
	// Suspects counts the unfinished records that may have crashed a consumer. See PendingRetry.Suspect.
	Suspects uint64
	// BlockedReason is the limit that keeps the group from receiving new records: "too_many_unacknowledged", "retry_bytes",
	// "ordered_backlog" or "memory_full". It is empty if none does.
	BlockedReason string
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
	o.Metadata = g.client.cfg.deliversMetadata(o.Metadata, o.NoMetadata)
	request := o.request()
	request.GroupRef = g.ref(shard)
	deliveries, response, err := g.poll(ctx, request, nil)
	if err != nil {
		return nil, err
	}
	g.losses.report(shard, response.Lost, deliveries)
	return deliveries, nil
}

func (o PollOptions) request() *wire.GroupPoll {
	request := &wire.GroupPoll{
		MaxRecords: uint32(min(max(o.MaxRecords, 1), math.MaxInt32)), WaitMS: ceilMillis(o.Wait),
		VisibilityMS: ceilMillis(o.Visibility), MaxAttempts: o.MaxAttempts, Reclaim: o.Reclaim, Metadata: o.Metadata, Packed: true,
	}
	if o.Consumer != "" {
		request.Consumer = &o.Consumer
	}
	return request
}

// poll sends a poll and decodes the records of its response.
func (g *Group) poll(ctx context.Context, request *wire.GroupPoll, turn *redialTurn) ([]Delivery, *wire.GroupRecords, error) {
	response, err := callInTurn[*wire.GroupRecords](ctx, g.client, request, turn)
	if err != nil {
		return nil, nil, err
	}
	deliveries := make([]Delivery, 0, min(int(request.MaxRecords), wire.MaxGroupBatch, len(response.Packed)/64))
	add := func(r wire.GroupRecord) {
		d := Delivery{
			Shard: request.Shard, Offset: r.Offset, Payload: r.Payload, Attempts: r.Attempts, Skipped: r.SkippedBefore,
			Incarnation: response.Incarnation,
		}
		if response.Policy == nil {
			d.LastAttempt = r.Attempts >= cmp.Or(request.MaxAttempts, legacyMaxAttempts)
		} else {
			_, d.LastAttempt = slices.BinarySearch(response.LastAttempts, r.Offset)
		}
		if request.Metadata {
			d.Metadata = groupRecordMetadata(&r)
		}
		deliveries = append(deliveries, d)
	}
	for _, r := range response.Records {
		add(r)
	}
	if err := wire.UnpackGroupRecords(response.Packed, add); err != nil {
		return nil, nil, &ProtocolError{Where: whereControl, Err: err}
	}
	return deliveries, response, nil
}

func groupRecordMetadata(r *wire.GroupRecord) *Metadata {
	a := wire.Attributes{TimeMicros: r.TimestampMicros, Publisher: []byte(r.Publisher), Keyed: r.Keyed, Key: r.Key, Headers: r.Headers}
	a.SetFields(r.RecordFields)
	return NewMetadata(a)
}

// Ack acknowledges a record, even if its claim has expired. It is idempotent.
func (g *Group) Ack(ctx context.Context, d Delivery) error {
	return g.send(ctx, &wire.GroupAck{GroupRef: g.refForIncarnation(d.Incarnation, d.Shard), Offset: d.Offset})
}

// Nack returns a record for redelivery after delay. If delay is 0, the group's backoff may apply. It fails with code
// stale_claim if the claim has ended.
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

// Create creates the group on one shard at the given position if it does not exist, and returns the group's cursor. See
// also CreateWith.
func (g *Group) Create(ctx context.Context, shard uint32, start Start) (offset uint64, created bool, err error) {
	return g.seek(ctx, shard, start, true)
}

// Seek moves the group's cursor to the given position and returns its offset. It ends claims but keeps dead letters.
// An ordered group delivers no record of a claimed key until that claim is settled or expires.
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
	info := GroupInfo{
		Tail: r.Tail, Lag: r.Lag, InFlight: r.InFlight, Owed: r.Owed, DeadLetters: r.DeadLetters,
		Lost: r.Lost, Waiting: r.Waiting, Held: r.Held, AddingShards: r.AddingShards, DeadLetterBytes: r.DeadLetterBytes,
		DeferredReason: r.DeferredReason, Suspects: r.Suspects, BlockedReason: r.BlockedReason,
	}
	if r.Policy != nil {
		info.Settings = GroupSettings{Policy: groupPolicyOf(r.Policy), Ordered: r.Ordered}
	}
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
