package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"felix.dev/felix/client"
)

// roles tracks which site may accept writes.
type roles struct {
	primary   *site
	turn      int                     // rises when a promotion begins or ends
	switching bool                    // whether a planned promotion is incomplete
	opened    [maxMirroredShards]bool // the shards on which its target has accepted a write
}

func (r *roles) mustReject(s *site, shard uint32) bool {
	if r.switching {
		return s == r.primary && r.opened[shard]
	}
	return s != r.primary
}

// beginWrite precedes a request that only the writable copy of a shard may accept.
func (m *mirrored) beginWrite(s *site, shard uint32, what string) (accepted func()) {
	m.mu.Lock()
	before := m.roles
	m.mu.Unlock()
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if before.turn != m.turn {
			return
		}
		if before.mustReject(s, shard) {
			m.t.Errorf("%s %s on shard %d in %s: got no error, want only %s to be writable", timestamp(), what, shard, s.label, s.other.label)
		}
		m.opened[shard] = m.opened[shard] || s != m.primary
	}
}

// mirrorHistory has the acknowledged records of one history of the stream.
type mirrorHistory struct {
	shards   [maxMirroredShards]shardHistory
	consumed map[update]bool  // by the native group, from shard 0
	times    map[update]int64 // the append time of each record that was read
}

type shardHistory struct {
	tableModel

	trimmed uint64 // the highest offset of any trim request
	floor   uint64 // new records must have this offset or a higher one
	// compacted has the records that one replica lacked when the history began. Others may still have them.
	compacted []update
}

func newMirrorHistory(compacts bool) *mirrorHistory {
	h := &mirrorHistory{consumed: map[update]bool{}, times: map[update]int64{}}
	for i := range h.shards {
		h.shards[i].compacts = compacts
	}
	return h
}

func logEnd(updates []update) uint64 {
	if len(updates) == 0 {
		return 0
	}
	return updates[len(updates)-1].offset + 1
}

func (h *shardHistory) acknowledge(u update) error {
	i, taken := slices.BinarySearchFunc(h.log, u, byOffset)
	if taken || u.offset < h.floor {
		return fmt.Errorf("acknowledgement of %v: got a used offset, want a new one from %d on", u, h.floor)
	}
	h.log = slices.Insert(h.log, i, u)
	return nil
}

// checkPrefix returns an error unless r is the history up to r.end, apart from trims and compaction.
func (h *shardHistory) checkPrefix(r replay) error {
	r.updates = slices.DeleteFunc(slices.Clone(r.updates), func(u update) bool { return u.offset < r.from || slices.Contains(h.compacted, u) })
	if len(h.log) > 0 {
		return h.check(&r)
	}
	if len(r.updates) > 0 {
		return fmt.Errorf("%s: got %v, want no record", r.reader, r.updates[0])
	}
	return nil
}

// checkStored is checkPrefix for the result of readSite.
func (h *shardHistory) checkStored(r replay) error {
	r.from = min(r.from, h.trimmed)
	return h.checkPrefix(r)
}

func (h *mirrorHistory) checkWhole(reads []replay) (err error) {
	for i, r := range reads {
		err = errors.Join(err, h.shards[i].checkStored(r.through(logEnd(h.shards[i].log))))
	}
	return err
}

// through returns r as a read that must account for every record below end.
func (r replay) through(end uint64) replay {
	r.end, r.atOnce = max(r.end, end), true
	return r
}

// branch returns the history that continues a site's records, which must be a prefix of h.
func (h *mirrorHistory) branch(reads []replay, reusesOffsets bool) (_ *mirrorHistory, err error) {
	next := newMirrorHistory(h.shards[0].compacts)
	for i, r := range reads {
		old, shard := &h.shards[i], &next.shards[i]
		err = errors.Join(err, old.checkStored(r))
		shard.log, shard.trimmed, shard.purges = slices.Clone(r.updates), r.from, old.purges
		shard.compacted = slices.DeleteFunc(slices.Concat(old.compacted, old.log), func(u update) bool {
			return u.offset >= r.end || slices.Contains(r.updates, u)
		})
		if !reusesOffsets {
			shard.floor = logEnd(old.log)
		}
	}
	for _, u := range next.shards[0].log {
		if h.consumed[u] {
			next.consumed[u] = true
		}
	}
	return next, err
}

// observe returns an event's record, which must have the same time in both sites.
func (m *mirrored) observe(offset uint64, payload []byte, meta *client.Metadata) update {
	m.mu.Lock()
	defer m.mu.Unlock()
	u, got := update{offset, string(meta.Key), string(payload)}, meta.Time.UnixMicro()
	if want, seen := m.history.times[u]; seen && got != want && u.key != "" {
		m.t.Errorf("time of %v: got %d, want %d as in an earlier read", u, got, want)
	}
	m.history.times[u] = got
	return u
}

// readSite returns the records of each shard.
func (m *mirrored) readSite(s *site) (reads []replay) {
	m.t.Helper()
	for shard := range s.awaitStream().Spec.Shards {
		r, position := replay{reader: fmt.Sprintf("shard %d in %s at %s", shard, s.label, timestamp())}, uint64(0)
		s.within(syncLimit, "read "+r.reader, func(ctx context.Context) error {
			for {
				events, next, err := s.client.Read(ctx, clientName(tableStream), client.ReadConfig{Shard: shard, From: position})
				if removed, ok := errors.AsType[*client.CursorError](err); ok && removed.Available > position {
					r.from, r.updates, next = removed.Available, nil, removed.Available
				} else if err != nil || next == position {
					return err
				}
				for _, e := range events {
					r.updates = append(r.updates, m.observe(e.Offset, e.Payload, e.Metadata))
				}
				position, r.end = next, logEnd(r.updates)
			}
		})
		reads = append(reads, r)
	}
	return reads
}
