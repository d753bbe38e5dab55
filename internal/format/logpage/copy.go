package logpage

import (
	"context"
	"errors"
	"fmt"

	"felix.dev/felix/broker/seglog"
)

// ErrNoRecords means that the source of a copy cannot supply the requested records.
var ErrNoRecords = errors.New("the source does not have the records")

// Fetched is a page from the source of a copy.
type Fetched struct {
	// From is the offset at which the copy continues. Records can begin earlier.
	From uint64
	// Skip means that the source has removed the records between the end of the copy and From.
	Skip    bool
	Records []seglog.Record
	Marks   seglog.CompactionMarks
}

// Copier connects Copy to another broker's log and to the local copy of that log.
type Copier interface {
	// Fetch reads the next page.
	Fetch(ctx context.Context) (Fetched, error)
	// SkipTo discards the copy, which then begins at offset.
	SkipTo(offset uint64) error
	// Accept applies the copy rule, as seglog.Log.AcceptCopy does.
	Accept(p Fetched) (restart bool, _ error)
	// Restart discards a copy that has missed purged tombstones. The copy then begins at the source's oldest offset.
	Restart(p Fetched) error
	// Append stores an accepted page, which may be empty.
	Append(p Fetched) error
	// Done is called after each page, and reports whether the copy is complete.
	Done() (bool, error)
}

// Copy copies pages until c is done. It returns ErrNoRecords if a page neither extends nor restarts an incomplete copy.
func Copy(ctx context.Context, c Copier) error {
	for ctx.Err() == nil {
		p, err := c.Fetch(ctx)
		if err != nil {
			return err
		}
		changed, err := p.applyTo(c)
		if err != nil {
			return err
		}
		if done, err := c.Done(); done || err != nil {
			return err
		}
		if !changed {
			return fmt.Errorf("copy offset %d: %w", p.From, ErrNoRecords)
		}
	}
	return context.Cause(ctx)
}

func (p Fetched) applyTo(c Copier) (changed bool, err error) {
	if p.Skip {
		return true, c.SkipTo(p.From)
	}
	// Earlier releases can trim a log to the middle of a gap record, which cannot be split.
	if end, inside := seglog.GapEnd(p.Records, p.From); inside {
		return true, c.SkipTo(end)
	}
	if p.Records, err = seglog.RecordsFrom(p.Records, p.From); err != nil {
		return false, err
	}
	restart, err := c.Accept(p)
	if err != nil {
		return false, err
	}
	if restart {
		return true, c.Restart(p)
	}
	return len(p.Records) > 0, c.Append(p)
}
