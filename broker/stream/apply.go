package stream

import (
	"encoding/binary"
	"fmt"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// Apply appends what the replicas agreed on, in their order, and says for each batch
// what came of it; results has room for that. term and at (microseconds) are the same
// on every replica. What the log holds already is not written again. After an error
// nothing has changed, and the call is to be made again. One goroutine at a time
// applies.
//
// The first record of a term, unless it is the first of all, is a hidden one.
func (s *Shard) Apply(term uint64, at int64, batches []Batch, results []Result) error {
	if s.rep == nil {
		return errNotReplica
	}
	if s.rep.sealed {
		for i := range batches {
			results[i] = Result{Err: closedError(EndDeleted)}
		}
		return nil
	}
	c := newWriteGroup()
	defer c.release()
	s.admitBatches(c, term, at, batches, results)
	if c.batch != nil {
		defer c.batch.Release()
	}
	if len(c.publishes) == 0 {
		s.advance(s.next, c.batch)
		return nil
	}
	ring := s.rep.serving.Load()
	if ring && s.staging.end != s.next { // what came meanwhile is not in the ring
		s.tail.clear()
		s.staging = staging{end: s.next, at: s.tail.position()}
	}
	at = s.appendTime(at)
	from, place := s.next, s.staging
	for i := 0; i < len(c.publishes); {
		i = s.stage(c, i, at, ring)
	}
	if err := s.appendNew(c.records); err != nil {
		s.producers.forget()
		if ring {
			s.tail.unstage(place.c, place.n)
		}
		s.next, s.staging = from, place
		return err
	}
	s.producers.keep()
	clear(s.rep.publishes) // they hold on to the records
	s.rep.term = term
	for _, f := range c.frames {
		s.tail.show(f.c, f.upTo, f.entries)
	}
	s.advance(s.next, c.batch)
	s.watchers.wake()
	return nil
}

// admitBatches answers batches that were sent again, refuses wrong ones and gives the
// others their offsets: they are the write group's publishes.
func (s *Shard) admitBatches(c *writeGroup, term uint64, at int64, batches []Batch, results []Result) {
	r := s.rep
	if cap(r.publishes) < len(batches)+1 {
		r.publishes = make([]Publish, len(batches)+1)
	}
	r.publishes = r.publishes[:len(batches)+1]
	next := s.next
	if r.term != 0 && r.term != term {
		p := &r.publishes[len(batches)]
		*p = Publish{hidden: true, Records: wire.Records{Count: 1, Bytes: binary.BigEndian.AppendUint64(nil, term)}}
		c.publishes = append(c.publishes, p)
		next++
	}
	hidden := len(c.publishes)
	for i := range batches {
		b, p := &batches[i], &r.publishes[i]
		*p = Publish{Records: b.Records, HasProducer: b.HasProducer, Producer: b.Producer, Sequence: b.Sequence}
		if b.IsCommand() {
			if c.batch == nil {
				c.batch = s.Tables().Begin()
			}
			in := shardstate.Input{Next: next, TimeMicros: at, Full: b.NoRoom, StartsGeneration: hidden > 0 && len(c.publishes) == hidden}
			results[i] = runCommand(c.batch, &b.Command, in, p)
			if p.Records.Count > 0 {
				next += uint64(p.Records.Count)
				c.publishes = append(c.publishes, p)
			}
			continue
		}
		if p.HasProducer {
			p.digest = digestOf(p.Records)
			first, err := s.producers.check(p)
			if err != nil {
				results[i] = Result{Err: err}
				continue
			}
			if first != nil {
				results[i] = Result{Offset: first.offset}
				continue
			}
		}
		if b.NoRoom {
			results[i] = Result{Err: ErrNoRoom}
			continue
		}
		p.offset = next
		next += uint64(p.Records.Count)
		if p.HasProducer {
			s.producers.hold(p)
		}
		results[i] = Result{Offset: p.offset}
		c.publishes = append(c.publishes, p)
	}
	if len(c.publishes) == hidden {
		c.publishes = c.publishes[:0]
	}
}

// appendNew writes those records that the log does not hold yet: after a restart the
// replicas' log is read again from a place before the end of the shard's own.
func (s *Shard) appendNew(records []seglog.Record) error {
	records, err := seglog.RecordsFrom(records, s.log.Next())
	if err != nil {
		return fmt.Errorf("stream: %s shard %d: %w", s.cfg.Name, s.cfg.Shard, err)
	}
	if len(records) == 0 {
		return nil
	}
	return s.log.Append(records)
}
