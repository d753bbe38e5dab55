package stream

import (
	"encoding/binary"
	"fmt"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/shardstate"
)

// Apply appends committed batches to a replica and stores their outcomes in results, which must be at least as long.
// term and at (Unix microseconds) must be the same on every replica. Records that the log already contains are not
// written again. A generation-start record precedes the first record of each term, except the shard's first record.
// After an error nothing has changed, and the caller must repeat the call. Calls must not overlap.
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
	if ring && r.staging.end != r.next { // the ring lacks the records applied while this replica was a follower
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
	clear(r.publishes) // release the references to the records
	r.term = term
	for _, f := range c.frames {
		s.tail.show(f.c, f.upTo, f.entries)
	}
	s.advance(r.next, c.batch)
	s.watchers.wake()
	return nil
}

// admitBatches executes commands, deduplicates and validates batches, and adds the accepted ones to g with their
// offsets.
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

// appendNew appends the records that the log does not contain yet. After a restart, the Raft log is replayed from a
// point before the end of the shard's log.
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
