package replica

import (
	"context"
	"encoding/binary"
	"fmt"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/format/logpage"
)

// These are the sizes of import entries without records.
const (
	importHeaderLen  = entryHeaderLen + keyLen + 8 + 8
	standbyHeaderLen = importHeaderLen + 8 + 8
)

// Import appends records or an offset gap to a shard on all replicas, and returns the shard's next offset. It must be
// called on the leader. The caller must ensure that every broker supports import entries.
func (g *Group) Import(ctx context.Context, key ShardKey, in stream.Import) (next uint64, err error) {
	if err := g.NotLoaded(key); err != nil {
		return 0, stream.StateNotLoaded(err)
	}
	if len(in.Records) > 0 {
		// An import without records bypasses admission, because a forced recovery must append its offset gap before
		// users can free disk space.
		if err := g.cfg.Admit(key); err != nil {
			return 0, err
		}
	}
	data, err := encodeImport(key, in)
	if err == nil { // verify the encoding, because an undecodable entry would stop every replica
		_, _, err = readImport(data[1], data[entryHeaderLen:])
	}
	if s := g.find(key); err == nil && s != nil && data[1] == kindImport && s.hasCompacted(in.Records) {
		data[1] = kindAdopt
		err = s.sync(s.log.Next())
	}
	if err != nil {
		return 0, fmt.Errorf("replica: import into shard %s: %w", key, err)
	}
	return g.commitChange(ctx, "import into", key, data)
}

// Records reads a shard's local log, as seglog.Log.Records does. If it finds corruption, it schedules a repair.
func (g *Group) Records(key ShardKey, from uint64, maxBytes int) ([]seglog.Record, error) {
	s := g.find(key)
	if s == nil {
		return nil, ErrNoShard
	}
	records, _, err := s.log.Records(from, maxBytes, nil)
	if isCorruption(err) {
		s.onCorruption(err)
	}
	return records, err
}

// hasCompacted reports whether the log already contains the records and may have been compacted there. A forced
// recovery imports such records after an interrupted install.
func (s *shard) hasCompacted(records []seglog.Record) bool {
	log, ok := s.log.log().(copyableLog)
	return ok && len(records) > 0 && records[0].Base < log.CompactionMarks().Point && records[len(records)-1].Next() <= s.log.Next()
}

// fetchAdopted fetches the records of an adopt entry, so that the copy rule applies. Appending the entry's records could
// revive a value from an earlier entry. It returns false if interrupted.
func (s *shard) fetchAdopted(records []seglog.Record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.g.retryWrite(func() error {
		if len(records) == 0 {
			return nil
		}
		f := backfill{s: s, upTo: records[len(records)-1].Next(), oldest: s.Oldest()}
		return f.run(s.g.ctx)
	}, "shard", s.key)
}

func (g *Group) applyImport(index uint64, kind byte, body []byte) any {
	key, in, err := readImport(kind, body)
	if err != nil {
		return g.haltAt(index, err)
	}
	s := g.find(key)
	if s == nil {
		return changeResult{err: ErrNoShard}
	}
	if kind == kindAdopt && !s.fetchAdopted(in.Records) {
		return nil
	}
	if s.deferEntry(index) {
		return changeResult{err: unknownOutcomeError(errDeferred)}
	}
	var result stream.Result
	if !s.writeWithRetry(func() { result.Err = ErrNoShard }, func() (err error) {
		result, err = s.applyImport(index, in)
		return err
	}) {
		return nil
	}
	return changeResult{end: result.Offset, err: result.Err}
}

// applyImport applies an import entry to the shard. The caller must hold positionMu.
//
// Imports without an epoch are applied even if index <= s.applied. The import with which a forced recovery skips
// offsets can therefore lower s.applied. That is necessary if entries that a checkpoint included were lost.
func (s *shard) applyImport(index uint64, in stream.Import) (stream.Result, error) {
	if in.Epoch != 0 && index <= s.applied.Load() { // a later state could accept an import that was rejected
		return stream.Result{Err: unknownOutcomeError(nil)}, nil
	}
	before, state := s.Mark(), s.Tables()
	result, err := s.ApplyImport(in)
	if log, ok := s.log.log().(interface{ WriteBehind() }); ok && in.Epoch != 0 {
		log.WriteBehind() // keeps a snapshot's sync from adding to a standby's lag; it would cost publishers throughput
	}
	if s.Mark() > before || s.Tables() != state || len(in.Producers) > 0 && result.Err == nil {
		s.applied.Store(index)
	}
	return result, err
}

func encodeImport(key ShardKey, in stream.Import) ([]byte, error) {
	b, err := (&change{kindImport, Opening{Key: key}}).encode()
	if err != nil {
		return nil, err
	}
	if len(in.Producers) > 0 {
		b[1] = kindProducers
		return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, in.Epoch), in.ProducersAt), in.Producers...), nil
	}
	b = binary.BigEndian.AppendUint64(b, in.SkipTo)
	b = binary.BigEndian.AppendUint64(b, uint64(in.TimeMicros))
	if in.Epoch != 0 || in.Recovery != 0 {
		b[1] = kindStandby
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, in.Epoch), in.Recovery)
	}
	return logpage.Append(b, in.Records...), nil
}

func readImport(kind byte, b []byte) (key ShardKey, in stream.Import, err error) {
	r := newReader(b)
	if kind == kindProducers {
		key, in.Epoch, in.ProducersAt = r.key(), r.Fixed64(), r.Fixed64()
		in.Producers, r.Rest = r.Rest, nil
		return key, in, r.end("an import of producers")
	}
	key, in.SkipTo, in.TimeMicros = r.key(), r.Fixed64(), int64(r.Fixed64())
	if kind == kindStandby {
		in.Epoch, in.Recovery = r.Fixed64(), r.Fixed64()
	}
	if r.Failed {
		return key, in, r.end("an import")
	}
	if in.Records, err = logpage.Parse(r.Rest); err != nil {
		return key, in, fmt.Errorf("%w: %w", errBadEntry, err)
	}
	return key, in, nil
}
