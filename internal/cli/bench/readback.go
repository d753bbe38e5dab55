package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"felix.dev/felix/client"
)

// readback verifies that a stream contains each acknowledged record exactly once. A memory stream retains only
// its newest records, so the older ones are counted as expired.
type readback struct {
	pattern        *pattern
	firstPublisher uint16 // ID of the stream's first publisher
	// ordered requires each publisher's records to be in order. It is false if any record was republished.
	ordered bool
	seen    []bitset // sequence numbers seen, per publisher
	nextSeq []uint64

	totals  totals
	expired int64
}

func newReadback(p *pattern, first uint16, counts []uint64, ordered bool) *readback {
	b := &readback{pattern: p, firstPublisher: first, ordered: ordered, seen: make([]bitset, len(counts)), nextSeq: make([]uint64, len(counts))}
	for i, n := range counts {
		b.seen[i] = newBitset(n)
		b.totals.Expected += int64(n)
	}
	return b
}

// readbackTimeout limits each read during verification. If it expires, the unread records count as unaccounted for.
const readbackTimeout = 20 * time.Second

// read reads the stream from start, the run's first offset, until it has all records or a read times out.
func (b *readback) read(ctx context.Context, c *client.Client, stream client.Stream, start uint64) error {
	if b.totals.Expected == 0 {
		return nil
	}
	cfg := client.SubscribeConfig{Start: client.At(start), NoReconnect: true}
	sub, err := c.Subscribe(ctx, stream, cfg)
	if gone := (*client.CursorError)(nil); errors.As(err, &gone) && gone.Reason == "too_old" {
		b.expired = int64(gone.Available - start)
		cfg.Start = client.At(gone.Available)
		sub, err = c.Subscribe(ctx, stream, cfg)
	}
	if err != nil {
		return fmt.Errorf("bench: read back: %w", err)
	}
	defer func() { _ = sub.Close() }()
	for got := int64(0); got < b.totals.Expected-b.expired; {
		rctx, cancel := context.WithTimeout(ctx, readbackTimeout)
		events, err := sub.NextBatch(rctx)
		cancel()
		if err != nil {
			if ctx.Err() == nil && rctx.Err() != nil {
				return nil // the read timed out; computeTotals reports the missing records
			}
			return fmt.Errorf("bench: read back: %w", err)
		}
		got += int64(len(events))
		for i := range events {
			b.observe(events[i].Payload)
		}
	}
	return nil
}

func (b *readback) observe(payload []byte) {
	r, v := b.pattern.read(payload)
	p := int(r.publisher) - int(b.firstPublisher)
	switch {
	case v == verdictCorrupt:
		b.totals.Damaged++
	case v == verdictForeign || p < 0 || p >= len(b.seen) || !b.seen[p].inRange(r.seq):
		b.totals.Foreign++
	case !b.seen[p].set(r.seq):
		b.totals.Repeated++
	default:
		b.totals.Delivered++
		if b.ordered && r.seq < b.nextSeq[p] {
			b.totals.Disordered++
		}
		b.nextSeq[p] = max(b.nextSeq[p], r.seq+1)
	}
}

func (b *readback) computeTotals() totals {
	a := b.totals
	a.Unaccounted = a.Expected - b.expired - a.Delivered
	return a
}

// bitset is a set of integers in the range [0, n).
type bitset struct {
	n     uint64
	words []uint64
}

func newBitset(n uint64) bitset { return bitset{n, make([]uint64, (n+63)/64)} }

func (b *bitset) inRange(i uint64) bool { return i < b.n }

// set adds i and reports whether it was absent.
func (b *bitset) set(i uint64) bool {
	word, bit := &b.words[i/64], uint64(1)<<(i%64)
	if *word&bit != 0 {
		return false
	}
	*word |= bit
	return true
}
