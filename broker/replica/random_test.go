package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/internal/testkit"
)

// history is one run of the model. It records the acknowledged publishes and their offsets.
type history struct {
	*fixture
	rng   *rand.Rand
	keys  []ShardKey
	acked map[ShardKey]map[uint64]string
	next  map[ShardKey]uint64 // next producer sequence
	last  map[ShardKey]string // newest batch
}

// After any sequence of faults, every acknowledged record is at its offset on all replicas, and the replicas
// agree.
func TestRandomHistories(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	for run := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed+run), func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				h := &history{
					fixture: newFixture(t, 3, nil), rng: rand.New(rand.NewPCG(seed+run, 3)),
					acked: map[ShardKey]map[uint64]string{}, next: map[ShardKey]uint64{}, last: map[ShardKey]string{},
				}
				h.lead(0)
				for i, s := range []testSpec{{MaxBytes: 60 << 10}, {MaxBytes: 60 << 10}, {MaxBytes: 1 << 30, MaxAge: time.Minute, KeepAll: true}} {
					h.keys = append(h.keys, h.openShard(h.nodes[0], i, Opening{First: uint64(i), Spec: spec(s)}))
					h.acked[h.keys[i]] = map[uint64]string{}
				}
				for range 150 {
					h.step()
				}
				h.finish()
			})
		})
	}
}

func (h *history) leading() *node {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.leader < 0 {
		return nil
	}
	return h.nodes[h.leader]
}

// other returns a node that does not lead.
func (h *history) other() *node {
	for {
		if k := h.nodes[h.rng.IntN(len(h.nodes))]; k != h.leading() {
			return k
		}
	}
}

func (h *history) step() {
	k := h.leading()
	switch n := h.rng.IntN(100); {
	case n < 60:
		h.write(k)
	case n < 68:
		i := h.rng.IntN(len(h.nodes))
		h.nodes[i].pause(false)
		h.settle(h.nodes[i])
		h.awaitRepair(h.nodes[i])
		h.lead(i)
	case n < 74:
		h.other().pause(h.rng.IntN(2) == 0)
	case n < 80:
		h.settle(k)
		h.awaitRepair(k)
		k.snapshot()
	case n < 86:
		h.catchUp(k)
	case n < 92:
		h.cutPower()
	case n < 96:
		h.settle(k)
		if h.rng.IntN(2) == 0 { // expire all records of the third shard
			h.clockOffset.Add(int64(time.Hour))
		}
		k.g.proposeTrims()
	default:
		h.corruptFollower()
	}
}

func (h *history) write(k *node) {
	key := h.keys[h.rng.IntN(len(h.keys))]
	p := &stream.Publish{Records: region(fmt.Sprint(h.rng.Uint64()), strings.Repeat("x", h.rng.IntN(3000)))}
	text := string(p.Records.Bytes)
	if h.rng.IntN(3) == 0 {
		p.HasProducer, p.Producer, p.Sequence = true, 1, h.next[key]
		if h.next[key] > 0 && h.rng.IntN(3) == 0 { // resend the previous batch
			p.Sequence--
			text = h.last[key]
			p.Records.Bytes = []byte(text)
		} else {
			h.next[key]++
			h.last[key] = text
		}
	}
	r := k.wait(k.publishAsync(key, p))
	if r.Err != nil {
		h.t.Fatalf("publish: %v", r.Err)
	}
	if had, ok := h.acked[key][r.Offset]; ok && had != text {
		h.t.Fatalf("offset %d was given twice", r.Offset)
	}
	h.acked[key][r.Offset] = text
}

// catchUp makes a lagging node install the leader's snapshot.
func (h *history) catchUp(k *node) {
	f := h.other()
	h.mu.Lock()
	behind := f.applied < k.manifestAt
	h.mu.Unlock()
	if behind {
		if err := f.install(k); err != nil {
			h.t.Fatalf("install: %v", err)
		}
	}
}

// cutPower discards a follower's unflushed data.
func (h *history) cutPower() {
	f := h.other()
	f.pause(false)
	h.settle(f)
	h.awaitRepair(f)
	if h.rng.IntN(2) == 0 {
		f.snapshot()
	}
	image := f.fs.CrashImage([]faultfs.Policy{faultfs.Drop, faultfs.Random, faultfs.Keep}[h.rng.IntN(3)], h.rng.Uint64())
	f.stop()
	f.fs = image
	f.open()
}

// corruptFollower corrupts a follower's log and reports it as a reader would.
func (h *history) corruptFollower() {
	f := h.other()
	for _, k := range h.nodes { // another node must have all records
		k.pause(false)
	}
	h.settle()
	key := h.keys[h.rng.IntN(len(h.keys))]
	if f.shard(key).Info().LogBytes < 2000 {
		return
	}
	corruptSegment(h.t, f, key, 0, 200)
	s := f.g.find(key)
	var err error
	for at := s.log.Oldest(); at < s.log.Next() && err == nil; {
		var page []seglog.Record
		if page, _, err = s.log.Records(at, 1<<20, nil); err == nil {
			at = page[len(page)-1].Base + uint64(page[len(page)-1].Count)
		}
	}
	if bad, ok := errors.AsType[*seglog.CorruptionError](err); ok {
		s.onCorruption(bad)
	}
	h.awaitRepair(f)
}

// awaitRepair waits until a node has no repair in progress, during which it would give up the leadership.
func (h *history) awaitRepair(k *node) {
	h.waitUntil("all shards to be whole", func() bool { return k.g.Status().Repairing == 0 })
}

func (h *history) finish() {
	for _, k := range h.nodes {
		k.pause(false)
	}
	h.settle()
	for _, k := range h.nodes {
		h.awaitRepair(k)
	}
	h.checkReplicasEqual(h.keys...)
	for _, key := range h.keys {
		for _, k := range h.nodes {
			oldest := k.shard(key).Oldest()
			have := map[string]bool{}
			for _, e := range k.events(key, oldest) {
				have[e] = true
			}
			for offset, text := range h.acked[key] {
				first := text[4 : 4+int(text[3])] // the first record, which is short
				if offset >= oldest && !have[fmt.Sprint(offset, " ", first)] {
					h.t.Errorf("%s: shard %s lacks what was acknowledged at %d", k.name, key, offset)
				}
			}
		}
	}
}
