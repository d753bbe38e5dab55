package client

import (
	"context"
	"iter"
	"time"

	"felix.dev/felix/broker/wire"
)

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

// DeadLetter describes a record that a group failed to process. Reason, Attempts and Time are zero if the dead letter
// was created by a broker that does not apply group policies.
type DeadLetter struct {
	Shard  uint32
	Offset uint64
	// Reason is the text of the last attempt's error, or the broker's explanation. Escape it before you display it.
	Reason   string
	Attempts uint32
	// Time is when the record became a dead letter.
	Time time.Time
	// Stored reports that the group has a copy of the record, which retention and trims do not remove.
	Stored bool
	// Payload and Metadata are nil if the record was not requested or is unavailable.
	Payload  []byte
	Metadata *Metadata
	// OversizeBytes is the payload size of a requested record that is in the stream, but too large to store or return.
	OversizeBytes uint64
}

// DeadLetterOptions configures Group.ReadDeadLetters.
type DeadLetterOptions struct {
	// From is the lowest offset to return.
	From uint64
	// OmitRecords leaves Payload and Metadata nil.
	OmitRecords bool
}

// ReadDeadLetters yields a shard's dead letters in offset order. It requests them a page at a time, and ends after an
// error. If the broker does not apply group policies, the records are read from the stream where that is possible.
func (g *Group) ReadDeadLetters(ctx context.Context, shard uint32, o DeadLetterOptions) iter.Seq2[DeadLetter, error] {
	return func(yield func(DeadLetter, error) bool) {
		for o := o; ; {
			page, err := call[*wire.GroupDeadLetterPage](ctx, g.client,
				&wire.GroupDeadLetterRead{GroupRef: g.ref(shard), From: o.From, MaxRecords: deadLetterPage, OmitRecords: o.OmitRecords})
			if lacksPolicies(err) {
				g.readListedDeadLetters(ctx, shard, o, yield)
				return
			}
			if err != nil {
				yield(DeadLetter{}, err)
				return
			}
			for _, e := range page.DeadLetters {
				if !yield(deadLetterOf(shard, e), nil) {
					return
				}
			}
			if page.Next == nil {
				return
			}
			o.From = *page.Next
		}
	}
}

const deadLetterPage = 500

func deadLetterOf(shard uint32, e wire.GroupDeadLetterEntry) DeadLetter {
	l := DeadLetter{Shard: shard, Offset: e.Offset, Reason: e.Reason, Attempts: e.Attempts, Stored: e.Stored, OversizeBytes: e.OversizeBytes}
	if e.TimeMicros != 0 {
		l.Time = time.UnixMicro(e.TimeMicros)
	}
	if e.Record != nil {
		l.Payload, l.Metadata = e.Record.Payload, groupRecordMetadata(e.Record)
	}
	return l
}

// readListedDeadLetters implements ReadDeadLetters for a broker that stores only offsets.
func (g *Group) readListedDeadLetters(ctx context.Context, shard uint32, o DeadLetterOptions, yield func(DeadLetter, error) bool) {
	offsets, err := g.DeadLetters(ctx, shard)
	if err != nil {
		yield(DeadLetter{}, err)
		return
	}
	for _, offset := range offsets {
		if offset < o.From {
			continue
		}
		l := DeadLetter{Shard: shard, Offset: offset}
		if !o.OmitRecords {
			events, _, err := g.client.Read(ctx, g.stream, ReadConfig{Shard: shard, From: offset, MaxRecords: 1})
			switch {
			case len(events) > 0 && events[0].Offset == offset:
				l.Payload, l.Metadata = events[0].Payload, events[0].Metadata
			case codeOf(err) == wire.CodeForbidden:
				o.OmitRecords = true
			case err != nil && !isA[*CursorError](err):
				yield(DeadLetter{}, err)
				return
			}
		}
		if !yield(l, nil) {
			return
		}
	}
}

// RedriveAll redrives all dead letters of a shard in one atomic request and returns their number. If the broker does not
// apply group policies, it redrives them one by one, and an error is returned with the number redriven so far.
func (g *Group) RedriveAll(ctx context.Context, shard uint32) (uint64, error) {
	return g.resolveAll(ctx, shard, wire.GroupResolveRedrive, g.Redrive)
}

// DiscardAll is like RedriveAll, but discards the dead letters.
func (g *Group) DiscardAll(ctx context.Context, shard uint32) (uint64, error) {
	return g.resolveAll(ctx, shard, wire.GroupResolveDiscard, g.Discard)
}

func (g *Group) resolveAll(
	ctx context.Context, shard uint32, action wire.GroupResolveAction, resolveOne func(context.Context, uint32, uint64) error,
) (uint64, error) {
	response, err := call[*wire.GroupResolved](ctx, g.client, &wire.GroupResolve{GroupRef: g.ref(shard), Action: action, All: true})
	if err == nil {
		return response.Count, nil
	}
	if !lacksPolicies(err) {
		return 0, err
	}
	offsets, err := g.DeadLetters(ctx, shard)
	for i, offset := range offsets {
		if err := resolveOne(ctx, shard, offset); err != nil {
			return uint64(i), err
		}
	}
	return uint64(len(offsets)), err
}
