package stream

import (
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/wire"
)

// stagingCursor is the end of the ring including staged frames, which subscribers cannot see yet.
type staging struct {
	c   *chunk
	n   int    // bytes staged in chunk
	end uint64 // offset after the last staged record
	at  position
}

// appender assigns offsets and encodes write groups. It belongs to one goroutine at a time: the
// sequencer's, the one that applies to a replica, or the one that feeds a mirror.
type appender struct {
	shard     *Shard
	next      uint64 // offset of the next record
	staging   staging
	producers *producers // nil for a mirror
}

// destination selects where frames are staged.
type destination uint8

const (
	toRing destination = 1 << iota
	toLog
)

func (a *appender) releaseChunk() { a.staging.c = nil }

// stage encodes all publishes of g as frames with the append time now.
func (a *appender) stage(c *writeGroup, now int64, to destination) {
	for i := 0; i < len(c.publishes); {
		i = a.stageFrame(c, i, now, to)
	}
}

// stageFrame encodes one frame that starts with publish i, and returns the index of the next publish. It merges small
// publishes up to the batch limits. An idempotent publish needs its own log record, so it is never merged.
func (a *appender) stageFrame(c *writeGroup, i int, now int64, to destination) (after int) {
	first := c.publishes[i]
	if first.hidden {
		a.next++
		if to&toLog != 0 {
			c.records = append(c.records, seglog.Record{Kind: seglog.KindGenerationStart, Base: a.next - 1, Count: 1, TimeMicros: now, Frame: first.Records.Bytes})
		}
		return i + 1
	}
	count, bytes := first.Records.Count, len(first.Records.Bytes)
	metaBytes := len(first.Records.Meta)
	j := i + 1
	for ; j < len(c.publishes) && !first.HasProducer; j++ {
		p := c.publishes[j]
		if p.HasProducer || p.hidden || int(count+p.Records.Count) > a.shard.cfg.BatchEvents || bytes+len(p.Records.Bytes) > a.shard.cfg.BatchBytes {
			break
		}
		if n := metaBytes + len(p.Records.Meta); n > 0 && n+bytes+len(p.Records.Bytes) > min(a.shard.cfg.BatchBytes, maxJoinedBytes) {
			break
		}
		metaBytes += len(p.Records.Meta)
		count += p.Records.Count
		bytes += len(p.Records.Bytes)
	}
	var meta wire.Metadata
	appended := now
	if metaBytes > 0 {
		meta, appended = c.joinMetadata(c.publishes[i:j], now)
	}
	size := wire.OffsetFrameOverhead + wire.Records{Meta: meta}.Size() + bytes
	var k *chunk
	var b []byte
	if to&toRing != 0 {
		k, b = a.shard.tail.room(a.next, size, a.staging, now, appended)
	} else {
		b = c.room(size)
	}
	b = wire.BeginMetadataFrame(b, a.next, count, meta, bytes)
	for _, p := range c.publishes[i:j] {
		b = append(b, p.Records.Bytes...)
	}
	if to&toLog != 0 {
		c.records = append(c.records, seglog.Record{
			Kind: seglog.KindEvents, Base: a.next, Count: count, TimeMicros: now,
			HasProducer: first.HasProducer, Producer: first.Producer, Sequence: first.Sequence, Frame: b,
		})
	}
	a.next += uint64(count)
	if to&toRing == 0 {
		return j
	}
	a.staging = staging{c: k, n: k.staged, end: a.next, at: a.staging.at.plus(1, size)}
	if n := len(c.frames); n > 0 && c.frames[n-1].c == k {
		c.frames[n-1] = staged{k, k.staged, c.frames[n-1].entries + 1}
	} else {
		c.frames = append(c.frames, staged{k, k.staged, 1})
	}
	return j
}

// maxJoinedBytes limits publishes with metadata that share a frame, because joining adds runs.
const maxJoinedBytes = wire.MaxPayload / 4

// joinMetadata returns the metadata and the append time of a frame of publishes. The metadata is
// valid until the next call.
func (c *writeGroup) joinMetadata(publishes []*Publish, now int64) (wire.Metadata, int64) {
	// A mirror's batches carry their times. If that is all, most subscribers need no re-encoding.
	first, uniform := publishes[0].Records.Meta.OnlyTime()
	for i := 1; uniform && i < len(publishes); i++ {
		micros, ok := publishes[i].Records.Meta.OnlyTime()
		uniform = ok && micros == first
	}
	switch {
	case uniform:
		return nil, first
	case len(publishes) == 1:
		return publishes[0].Records.Meta, now
	}
	c.meta = c.meta[:0]
	for _, p := range publishes {
		c.meta = c.meta.Join(p.Records)
	}
	return c.meta, now
}
