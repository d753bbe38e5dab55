package bench

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"time"
)

// A record consists of a header and a body. The body is a slice of a pattern derived from the run's seed, at a
// position that the header determines. A subscriber detects corruption by comparing memory, which is cheaper
// than a checksum.
//
//	0   u64  sequence number, from 0 for each publisher
//	8   u64  scheduled send time in ns on the run's clock, or 0 if not timestamped
//	16  u32  delay of the actual send in ns, capped at the maximum value
//	20  u16  run ID, which identifies records of other runs
//	22  u16  publisher ID, unique across streams
const headerLen = 24

// maxPublishers is the number of publisher IDs that the header can represent.
const maxPublishers = math.MaxUint16 + 1

// patternSpan is the number of distinct record bodies in a run without --compress.
const patternSpan = 1024

// stamp is a record's scheduled send time and the delay of its actual send. It is zero if the record is not timed.
type stamp struct {
	scheduledAt time.Duration
	sendDelay   time.Duration
}

// record is a decoded header.
type record struct {
	seq       uint64
	publisher uint16
	stamp     stamp
}

// pattern encodes and verifies the records of one run. It is immutable.
type pattern struct {
	run   uint16
	size  int
	bytes []byte // buffer from which every record body is sliced
	// Record bodies start within the first span bytes of the buffer. Consecutive bodies start stride bytes apart.
	span, stride uint64
}

func newPattern(seed uint64, size int) *pattern {
	rng := rand.New(rand.NewPCG(seed, uint64(size))) //nolint:gosec // test data
	b := make([]byte, size-headerLen+patternSpan)
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return &pattern{run: uint16(rng.Uint32()), size: size, bytes: b, span: patternSpan, stride: 37}
}

func (p *pattern) body(seq uint64, publisher uint16) []byte {
	at := (seq + uint64(publisher)*101) * p.stride % p.span
	return p.bytes[at : at+uint64(p.size-headerLen)]
}

// write encodes r into dst, whose length is the record size.
func (p *pattern) write(dst []byte, r record) {
	binary.BigEndian.PutUint64(dst, r.seq)
	binary.BigEndian.PutUint64(dst[8:], uint64(r.stamp.scheduledAt))
	binary.BigEndian.PutUint32(dst[16:], uint32(min(r.stamp.sendDelay, math.MaxUint32)))
	binary.BigEndian.PutUint16(dst[20:], p.run)
	binary.BigEndian.PutUint16(dst[22:], r.publisher)
	copy(dst[headerLen:], p.body(r.seq, r.publisher))
}

// verdict is the result of verifying a payload.
type verdict uint8

const (
	verdictValid   verdict = iota
	verdictForeign         // the payload is from another run or program
	verdictCorrupt         // the payload is from this run, but its contents are wrong
)

func (p *pattern) read(payload []byte) (record, verdict) {
	if len(payload) < headerLen || binary.BigEndian.Uint16(payload[20:]) != p.run {
		return record{}, verdictForeign
	}
	r := record{
		seq:       binary.BigEndian.Uint64(payload),
		publisher: binary.BigEndian.Uint16(payload[22:]),
		stamp: stamp{
			scheduledAt: time.Duration(binary.BigEndian.Uint64(payload[8:])),
			sendDelay:   time.Duration(binary.BigEndian.Uint32(payload[16:])),
		},
	}
	if len(payload) != p.size || !bytes.Equal(payload[headerLen:], p.body(r.seq, r.publisher)) {
		return r, verdictCorrupt
	}
	return r, verdictValid
}
