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
	r, ok := s.store.(*replicaShard)
	if !ok {
		return errNotReplica
	}
	if r.sealed {
		for i := range batches {
			results[i] = Result{Err: closedError(EndDeleted)}
		}
		return nil
	}
	c := newWriteGroup()
	defer c.release()
	r.admitBatches(c, term, at, batches, results)
	if c.batch != nil {
		defer c.batch.Release()
	}
	if len(c.publishes) == 0 {
		s.advance(r.next, c.batch)
		return nil
	}
	ring := r.serving.Load()
	if ring && r.staging.end != r.next { // what came meanwhile is not in the ring
		s.tail.clear()
		r.staging = staging{end: r.next, at: s.tail.position()}
	}
	to := toLog
	if ring {
		to |= toRing
	}
	from, place := r.next, r.staging
	r.stage(c, max(at, r.log.Stats().NewestMicros), to) // repair and catch-up also extend the log
	if err := r.appendNew(c.records); err != nil {
		r.producers.forget()
		if ring {
			s.tail.unstage(place.c, place.n)
		}
		r.next, r.staging = from, place
		return err
	}
	r.producers.keep()
	clear(r.publishes) // they hold on to the records
	r.term = term
	for _, f := range c.frames {
		s.tail.show(f.c, f.upTo, f.entries)
	}
	s.advance(r.next, c.batch)
	s.watchers.wake()
	return nil
}

// admitBatches answers batches that were sent again, refuses wrong ones and gives the
// others their offsets: they are the write group's publishes.
func (r *replicaShard) admitBatches(c *writeGroup, term uint64, at int64, batches []Batch, results []Result) {
	if cap(r.publishes) < len(batches)+1 {
		r.publishes = make([]Publish, len(batches)+1)
	}
	r.publishes = r.publishes[:len(batches)+1]
	next := r.next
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
				c.batch = r.shard.Tables().Begin()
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
			first, err := r.producers.check(p)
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
			r.producers.hold(p)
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
func (r *replicaShard) appendNew(records []seglog.Record) error {
	records, err := seglog.RecordsFrom(records, r.log.Next())
	if err != nil {
		return fmt.Errorf("stream: %s shard %d: %w", r.shard.cfg.Name, r.shard.cfg.Shard, err)
	}
	if len(records) == 0 {
		return nil
	}
	return r.log.Append(records)
}
