package seglog

import (
	"errors"

	"felix.dev/felix/broker/wire"
)

// readSparse appends the runs of r at the cursor to the page's frames in out, and advances c.next past them. stop
// reports that the next part lies beyond limit.
func (c *Cursor) readSparse(r Record, limit uint64, maxBytes int, out []byte, page *Page) (_ []byte, stop bool, err error) {
	if parseSparseHeader(r.Frame).frameBytes > maxSparseBytes { // a subscription may read a large page again after each write
		maxBytes = min(maxBytes, maxSparseBytes/2)
	}
	if c.WithTimes {
		page.Times = page.Times.Set(r.Base, r.TimeMicros)
	}
	err = r.eachPart(c.next, func(part Record) (_ bool, err error) {
		stop = part.Next() > limit
		if part.Kind == KindCompacted {
			c.skipCompacted(min(part.Next(), limit), len(out) == 0, page)
			return c.next == part.Next(), nil
		}
		if stop || len(out) > 0 && len(out)+len(part.Frame) > maxBytes {
			return false, nil
		}
		if out, err = wire.AppendFrom(out, part.Frame, c.next); err != nil {
			return false, err
		}
		page.Records++
		c.next = part.Next()
		return true, nil
	})
	return out, stop, err
}

// skipCompacted advances the cursor over removed offsets up to end, unless they must end the page.
func (c *Cursor) skipCompacted(end uint64, pageIsEmpty bool, page *Page) {
	if pageIsEmpty {
		page.Skipped, page.First = page.Skipped+end-c.next, end
	}
	if pageIsEmpty || c.AcrossCompacted {
		c.next = end
	}
}

// appendParts appends the parts of r that end after from to out, and their frames to buf, up to maxBytes.
func appendParts(out []Record, buf []byte, r Record, from uint64, maxBytes int) ([]Record, []byte, error) {
	err := r.eachPart(from, func(part Record) (bool, error) {
		at := len(buf)
		if len(out) > 0 && at+len(part.Frame) > maxBytes {
			return false, nil
		}
		buf = append(buf, part.Frame...)
		part.Frame = buf[at:len(buf):len(buf)]
		out = append(out, part)
		return true, nil
	})
	return out, buf, err
}

// visitParts visits all parts of a scanned record. It returns a *recordError if the record is malformed.
func visitParts(r Record, visit func(Record) error) error {
	err := r.eachPart(0, func(part Record) (bool, error) { return true, visit(part) })
	if errors.Is(err, errBadSparse) {
		return &recordError{err}
	}
	return err
}

// deliverRecovered passes the parts of r to Config.OnRecover. A malformed sparse record has no producer state to lose,
// and is reported when it is read.
func (l *Log) deliverRecovered(r Record) {
	_ = visitParts(r, func(part Record) error {
		l.cfg.OnRecover(part)
		return nil
	})
}

// lastEventEnd returns the end of the last event below offset in a scanned batch or sparse record.
func (h *recordHeader) lastEventEnd(offset uint64) uint64 {
	end, r := min(h.next(), offset), h.record(h.sparseBody)
	_ = r.eachPart(end-1, func(part Record) (bool, error) { // unreadable offsets count as events
		if part.Kind == KindCompacted {
			end = part.Base
		}
		return false, nil
	})
	return end
}
