package client

import (
	"context"
	"time"

	"felix.dev/felix/broker/wire"
)

// ReadConfig selects a page of one shard.
type ReadConfig struct {
	Shard uint32
	// From is the first offset to read. End is the offset at which to stop, exclusive, or 0 for no limit.
	From, End uint64
	// MaxRecords and MaxBytes limit the page. They default to the broker's limits, 10,000 records and 4 MiB. The first
	// record is returned even if it exceeds MaxBytes.
	MaxRecords uint32
	MaxBytes   uint64
	// Keys selects records by key. A page can then be empty although later records match, so read until next stops
	// advancing.
	Keys KeyFilter
	// Last, if not 0, replaces From with the position of the shard's last Last matching records.
	Last uint32
	// Horizon, if not nil, is checked as by Resume and then updated. Use one variable for all pages of a shard.
	Horizon *Horizon
}

// Read returns committed records with their metadata, and the offset at which the next page starts. It does not wait
// for new records: at the end of the shard, next equals cfg.From. It returns a *CursorError if cfg.From is out of range.
func (c *Client) Read(ctx context.Context, s Stream, cfg ReadConfig) (events []Event, next uint64, err error) {
	if err := s.validate(); err != nil {
		return nil, 0, err
	}
	request := &wire.StreamRead{StreamRef: c.streamRef(s), Shard: cfg.Shard, From: cfg.From, MaxRecords: cfg.MaxRecords, MaxBytes: cfg.MaxBytes}
	request.KeyFilter, request.Last = cfg.Keys, cfg.Last
	if err := checkSelection(cfg.Keys, uint64(cfg.Last)); err != nil {
		return nil, 0, err
	}
	if cfg.End != 0 {
		request.End = &cfg.End
	}
	if cfg.Horizon != nil {
		request.Horizon = *cfg.Horizon
	}
	page, err := call[*wire.StreamRecords](ctx, c, request)
	if err != nil {
		return nil, 0, err
	}
	if cfg.Horizon != nil && page.Horizon != 0 {
		*cfg.Horizon = page.Horizon
	}
	events, next = make([]Event, len(page.Records)), cfg.From
	if cfg.Last > 0 && len(events) > 0 {
		next = page.Records[0].Offset
	}
	for i, r := range page.Records {
		events[i] = Event{Offset: r.Offset, HasOffset: true, Payload: r.Payload, Skipped: r.Offset - next, Metadata: NewMetadata(r.Attributes())}
		next = r.Offset + 1
	}
	return events, page.NextOffset, nil
}

// OffsetForTime returns the offset of the oldest retained record of a shard that was appended at or after t. The found
// result is false if there is none.
func (c *Client) OffsetForTime(ctx context.Context, s Stream, shard uint32, t time.Time) (offset uint64, found bool, err error) {
	m, err := c.searchTime(ctx, s, shard, t)
	if err != nil {
		return 0, false, err
	}
	return deref(m.Offset), m.Offset != nil, nil
}

func (c *Client) searchTime(ctx context.Context, s Stream, shard uint32, t time.Time) (*wire.OffsetValue, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	return call[*wire.OffsetValue](ctx, c, &wire.OffsetForTime{StreamRef: c.streamRef(s), Shard: shard, AtMicros: uint64(max(t.UnixMicro(), 0)), WithEnd: true})
}

// startAtTime returns the offset of the first record since t in the shard of live, or else the shard's end and false.
// The caller subscribes to the latest records first, so that a record that is appended during the search is not skipped.
// The leader's end replaces that of a copy that lags.
func (c *Client) startAtTime(ctx context.Context, s Stream, live *Subscription, t time.Time) (offset uint64, found bool, err error) {
	var m *wire.OffsetValue
	err = c.lookUp(ctx, live.cfg.retriesForever(), func() (err error) {
		m, err = c.searchTime(ctx, s, live.cfg.Shard, t)
		return err
	})
	switch {
	case err != nil:
		return 0, false, err
	case m.Offset == nil:
		return max(live.StartOffset(), m.End), false, nil
	}
	return *m.Offset, true, nil
}
