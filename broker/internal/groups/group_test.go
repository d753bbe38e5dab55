package groups

import (
	"encoding/hex"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// fixture applies each request to the stored form of a group, as the coordinator does.
type fixture struct {
	shardView
	t       *testing.T
	stored  encodedGroup
	records []uint64       // the offsets that have a record
	sizes   map[uint64]int // 0 by default
}

func newFixture(t *testing.T, records int) *fixture {
	f := &fixture{t: t, shardView: shardView{now: 1, between: func(from, to uint64) uint64 { return to - min(from, to) }}}
	f.publish(records)
	return f
}

func (f *fixture) publish(n int) {
	for range n {
		f.records = append(f.records, f.tail)
		f.tail++
	}
}

func (f *fixture) read(from, end uint64, maxRecords, _ int) (page []wire.GroupRecord, next uint64, err error) {
	for i, _ := slices.BinarySearch(f.records, from); i < len(f.records) && f.records[i] < end; i++ {
		if page = append(page, wire.GroupRecord{Offset: f.records[i]}); len(page) == min(maxRecords, 7) {
			return page, f.records[i] + 1, nil
		}
	}
	return page, end, nil
}

func (f *fixture) change(apply func(*group)) {
	var g group
	testkit.Must(f.t, g.decode(f.stored))
	g.advance(f.shardView)
	apply(&g)
	g.compact()
	f.stored = g.encode()
}

const testVisibility = 100

func (f *fixture) pollAs(o owner, n int) []wire.GroupRecord {
	p := poll{
		read: f.read, owner: o, reclaim: o != owner{}, visibilityMS: testVisibility, maxAttempts: defaultAttempts,
		maxRecords: n, maxBytes: maxPollBytes, size: func(r *wire.GroupRecord) int { return f.sizes[r.Offset] },
	}
	f.change(func(g *group) { testkit.Must(f.t, g.poll(f.shardView, &p)) })
	return p.records
}

func (f *fixture) poll(n int) []wire.GroupRecord { return f.pollAs(owner{}, n) }

func (f *fixture) serve(m wire.Message) (response wire.Message, err error) {
	f.change(func(g *group) { response, err = g.serve(f.shardView, m) })
	return response, err
}

// expect checks a request's outcome, and that a rejected request changes nothing.
func (f *fixture) expect(m wire.Message, want string) {
	f.t.Helper()
	f.change(func(*group) {})
	before := f.stored
	_, err := f.serve(m)
	if got := outcomeOf(err); got != want || err != nil && !before.equal(f.stored) {
		f.t.Fatalf("%T%+[1]v: %s, want %s; unchanged: %t", m, got, want, before.equal(f.stored))
	}
}

func (f *fixture) expectResponse(m, want wire.Message) {
	f.t.Helper()
	if got, err := f.serve(m); err != nil || !reflect.DeepEqual(got, want) {
		f.t.Fatalf("%T: %+v, %v; want %+v", m, got, err, want)
	}
}

const (
	success    = "ok"
	rejected   = "invalid_request/fatal"
	overLimit  = "limit_exceeded/fatal"
	staleFatal = "stale_claim/fatal"
	staleRetry = "stale_claim/retry"
)

func outcomeOf(err error) string {
	if e, ok := errors.AsType[*stream.Error](err); ok {
		return e.Code.String() + "/" + e.Retry.String()
	}
	if err != nil {
		return err.Error()
	}
	return success
}

func expectOffsets(t *testing.T, records []wire.GroupRecord, want ...uint64) {
	t.Helper()
	if !slices.EqualFunc(records, want, func(r wire.GroupRecord, offset uint64) bool { return r.Offset == offset }) {
		t.Fatalf("got %+v, want offsets %v", records, want)
	}
}

func TestSettlingByRecordState(t *testing.T) {
	// The outcomes of ack, nack, dead-letter, and a request that names the delivery.
	for offset, want := range [][4]string{
		{success, success, success, success},             // claimed
		{success, success, success, staleFatal},          // delayed
		{success, success, success, staleFatal},          // owed
		{success, success, rejected, staleFatal},         // finished
		{staleRetry, staleRetry, staleRetry, staleFatal}, // never delivered
		{rejected, rejected, rejected, staleFatal},       // the tail
	} {
		o := uint64(offset)
		for i, m := range []wire.Message{
			&wire.GroupAck{Offset: o}, &wire.GroupNack{Offset: o}, &wire.GroupDeadLetter{Offset: o},
			&wire.GroupExtend{Offset: o, Attempts: 1, ExtendMS: 1}, &wire.GroupNack{Offset: o, Attempts: 1},
		} {
			f := newFixture(t, 5)
			f.poll(4)
			f.expect(&wire.GroupNack{Offset: 1, DelayMS: math.MaxUint64}, success)
			f.expect(&wire.GroupNack{Offset: 2}, success)
			f.expect(&wire.GroupAck{Offset: 3}, success)
			f.expectResponse(&wire.GroupDescribe{}, &wire.GroupInfo{Committed: new(uint64(0)), Tail: 5, InFlight: 2, Owed: 1, Lag: 4})
			f.expect(m, want[min(i, 3)])
		}
	}
}

func TestSettleBatch(t *testing.T) {
	f := newFixture(t, 4)
	f.poll(3)
	ack := wire.GroupRange{Action: wire.GroupActionAck, Offset: 1, Count: 3}
	for bad, want := range map[wire.GroupRange]string{
		{Action: "drop", Count: 1}:                                      rejected,
		{Action: wire.GroupActionExtend, Count: 1}:                      rejected,
		{Action: wire.GroupActionAck, Offset: math.MaxUint64, Count: 2}: rejected,
		{Action: wire.GroupActionAck, Count: wire.MaxGroupBatch}:        overLimit,
	} {
		f.expect(&wire.GroupSettle{Ranges: []wire.GroupRange{ack, bad}}, want)
	}
	release := wire.GroupRange{Action: wire.GroupActionRelease, Count: 1, Attempts: 1}
	f.expectResponse(&wire.GroupSettle{Ranges: []wire.GroupRange{ack, release}}, &wire.GroupSettled{Stale: []uint64{3}})
	records := f.poll(9)
	expectOffsets(t, records, 0, 3)
	if records[0].Attempts != 1 {
		t.Errorf("a released record has %d attempts", records[0].Attempts)
	}
}

func TestReclaim(t *testing.T) {
	f := newFixture(t, 3)
	expectOffsets(t, f.pollAs(owner{1, 10}, 2), 0, 1)
	expectOffsets(t, f.pollAs(owner{1, 20}, 1), 0)
	expectOffsets(t, f.pollAs(owner{1, 15}, 9), 2) // an older connection polls normally
	expectOffsets(t, f.pollAs(owner{3, 30}, 9))
	expectOffsets(t, f.pollAs(owner{1, 20}, 9), 1) // only the first poll reserves
}

func TestSeekKeepsDeadLettersAndRedrives(t *testing.T) {
	f := newFixture(t, 5)
	f.poll(3)
	f.expect(&wire.GroupDeadLetter{Offset: 0}, success)
	f.expect(&wire.GroupDeadLetter{Offset: 1}, success)
	f.expect(&wire.GroupRedrive{Offset: 0}, success)
	f.expect(&wire.GroupSeek{Start: wire.StartAt(6)}, rejected)
	f.expectResponse(&wire.GroupSeek{IfNew: true}, &wire.GroupPosition{Offset: 2})
	f.expectResponse(&wire.GroupSeek{}, &wire.GroupPosition{Offset: 5, Moved: true})
	expectOffsets(t, f.poll(9), 0)
	f.expect(&wire.GroupSeek{Start: wire.Start{Kind: wire.StartEarliest}}, success)
	f.expect(&wire.GroupAck{Offset: 2}, staleRetry)
	f.expect(&wire.GroupRedrive{Offset: 1}, success)
	expectOffsets(t, f.poll(9), 0, 1, 2, 3, 4)
	f.expectResponse(&wire.GroupDelete{}, &wire.GroupDeleted{Existed: true})
	f.expectResponse(&wire.GroupDelete{}, &wire.GroupDeleted{})
}

func TestRetentionAndGapsAreSkipped(t *testing.T) {
	f := newFixture(t, 8)
	f.poll(2)
	f.now, f.oldest = f.now+testVisibility, 5
	if r := f.poll(3)[0]; r.Offset != 5 || r.SkippedBefore != 5 {
		t.Errorf("after retention: %+v", r)
	}
	// A point-in-time restore drops two claimed records and leaves a gap.
	f.now, f.records, f.tail = f.now+testVisibility, f.records[:6], 1<<40
	f.publish(1)
	expectOffsets(t, f.poll(9), 5, 1<<40)
	f.expectResponse(&wire.GroupDescribe{}, &wire.GroupInfo{Committed: new(uint64(5)), Tail: f.tail, InFlight: 2, Lag: 2})
}

func TestLargeRecords(t *testing.T) {
	f := newFixture(t, 4)
	f.sizes = map[uint64]int{1: maxRecordSize, 2: maxRecordSize + 1}
	for _, offset := range []uint64{0, 1, 3} {
		expectOffsets(t, f.poll(9), offset)
	}
	f.expectResponse(&wire.GroupDeadLetters{}, &wire.GroupDeadLetterList{Offsets: []uint64{2}})
}

func TestLimitsLoseNoRecord(t *testing.T) {
	f := newFixture(t, 3*maxOpen)
	for i := range 3 * defaultAttempts {
		f.now += testVisibility
		// Once the dead letters are full, the next records are redelivered indefinitely.
		if r := f.poll(2 * maxOpen); len(r) != maxOpen || r[0].Offset != uint64(min(i/defaultAttempts, 1)*maxDeadLetters) {
			t.Fatalf("poll %d: %d records from offset %d", i, len(r), r[0].Offset)
		}
	}
	f.expect(&wire.GroupDeadLetter{Offset: maxDeadLetters}, overLimit)
	f.expect(&wire.GroupRedrive{}, overLimit)
	f.expect(&wire.GroupDiscard{}, success)
	f.expect(&wire.GroupDiscard{}, rejected)
	f.expect(&wire.GroupDeadLetter{Offset: maxDeadLetters}, success)
}

func goldenGroup() group {
	held := delivery{status: claimed, attempts: 2, deadline: 100, owner: owner{7, 8}}
	return group{
		exists: true, next: 9, skipped: 1, open: []entry{{1, delivery{redriven: true}}, {5, held}, {6, held}},
		deadLetters: []uint64{0, 3}, reclaims: []owner{{7, 8}},
	}
}

func TestStoredFormatVersion1(t *testing.T) {
	g := goldenGroup()
	const want = "02000117" + "67" + "01090103" + "0101040000000000" + "0302010264000708" + "010708" + "0002"
	s := g.encode()
	if got := hex.EncodeToString(replaceCommand(nil, "g", s).Data); got != want {
		t.Errorf("command %s, want %s", got, want)
	}
	s.progress[0]++
	if g.decode(s) == nil {
		t.Error("an unknown version was decoded")
	}
}

func FuzzDecode(f *testing.F) {
	g := goldenGroup()
	f.Add(g.encode().progress, g.encode().deadLetters)
	f.Fuzz(func(t *testing.T, progress, dead []byte) {
		var first, second group
		if first.decode(encodedGroup{progress, dead}) != nil {
			return
		}
		if err := second.decode(first.encode()); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v: %v", first, second, err)
		}
	})
}
