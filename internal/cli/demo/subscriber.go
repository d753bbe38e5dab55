package demo

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"felix.dev/felix/client"
)

// subscriber reads a whole stream and counts the records. Until run returns, other goroutines may use only
// stalled and release.
type subscriber struct {
	name   string
	client *client.Client
	stream client.Stream
	want   uint64

	// If stallAfter is positive, the subscriber stops reading after that many records, closes stalled, and
	// resumes when release is closed.
	stallAfter uint64
	stalled    chan struct{}
	release    chan struct{}

	// values is the record number of each key. If it is not nil, the subscriber reads only each key's latest record.
	values map[string]uint64

	sub        *client.Subscription
	next       uint64 // next expected offset
	seen       []bool // whether each record has arrived, indexed by record number
	received   uint64
	gaps       uint64 // number of missed offsets
	duplicates uint64
	lagged     []Lag
}

func (r *subscriber) subscribe(ctx context.Context, from client.Start) error {
	latest := r.values != nil
	// Without NoReconnect, the client would resubscribe automatically and hide the disconnection.
	sub, err := r.client.Subscribe(ctx, r.stream, client.SubscribeConfig{Start: from, NoReconnect: true, LatestPerKey: latest, Metadata: latest})
	if err != nil {
		return err
	}
	r.sub = sub
	if len(r.lagged) == 0 {
		r.next = sub.StartOffset()
	}
	return nil
}

func (r *subscriber) close() { _ = r.sub.Close() } // Close never fails

func (r *subscriber) done() bool {
	if r.values != nil { // nothing replaces the last record
		return r.seen[r.want-1]
	}
	return r.received == r.want
}

func (r *subscriber) run(ctx context.Context) error {
	for !r.done() {
		if r.stallAfter > 0 && r.received == r.stallAfter && len(r.lagged) == 0 {
			close(r.stalled)
			select {
			case <-r.release:
			case <-ctx.Done():
				return ctx.Err()
			}
			r.stallAfter = 0
		}
		event, err := r.sub.Next(ctx)
		var lag *client.LaggedError
		switch {
		case errors.As(err, &lag):
			r.lagged = append(r.lagged, Lag{ResumeFrom: lag.ResumeFrom, FirstMissing: r.next, ReadBefore: r.received})
			r.close()
			if err := r.subscribe(ctx, client.At(lag.ResumeFrom)); err != nil {
				return fmt.Errorf("resume at offset %d: %w", lag.ResumeFrom, err)
			}
		case err != nil:
			return fmt.Errorf("after %d of %d records: %w", r.received, r.want, err)
		default:
			if err := r.countEvent(event); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *subscriber) countEvent(e client.Event) error {
	switch {
	case !e.HasOffset:
		return errors.New("received a record without an offset")
	case r.values != nil && e.Offset >= r.next: // the offsets of replaced records are skipped, not missed
		r.gaps += e.Gap
	case e.Offset > r.next:
		r.gaps += e.Offset - r.next
	case e.Offset < r.next:
		r.duplicates++
	}
	r.next = max(r.next, e.Offset+1)
	number := binary.BigEndian.Uint64(e.Payload)
	if number >= uint64(len(r.seen)) {
		return fmt.Errorf("offset %d contains record %d, which was never published", e.Offset, number)
	}
	if r.seen[number] {
		r.duplicates++
		return nil
	}
	r.seen[number] = true
	r.received++
	if r.values != nil {
		r.values[string(e.Metadata.Key)] = number
	}
	return nil
}

func (r *subscriber) result() ReaderResult {
	result := ReaderResult{Name: r.name, Received: r.received, Expected: r.want, Gaps: r.gaps, Repeats: r.duplicates, Lagged: r.lagged}
	if r.values != nil {
		result.Keys = tableKeys
	}
	for _, number := range r.values {
		if number+tableKeys >= r.want {
			result.CurrentKeys++
		}
	}
	return result
}
