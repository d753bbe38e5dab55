package stream

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/wire"
)

// isFull reports whether a publish was rejected because of MaxBytes.
func isFull(r Result) bool {
	var e *Error
	return errors.As(r.Err, &e) && e.Reason == ReasonStreamFull && e.Code == wire.CodeOverloaded && e.Retry == wire.RetryAfter && e.RetryAfter > 0
}

// sized returns a payload that counts as n bytes against MaxBytes.
func sized(n int) string {
	empty := Publish{Records: records("")}
	return strings.Repeat("x", n-int(empty.Room()))
}

// A full shard rejects the publishes that do not fit, accepts those that do, and evicts nothing.
func TestFullShardRejectsPublishes(t *testing.T) {
	for name, l := range map[string]*fakeLog{"memory": nil, "log": {auto: true}} {
		t.Run(name, func(t *testing.T) {
			// The ring's own limit is too small for these records.
			s := openShard(t, Config{MaxBytes: 1 << 20, TailBytes: 1}, l)
			for i := range 15 {
				if off := mustPublish(t, s, sized(64<<10)); off != uint64(i) {
					t.Fatalf("publish %d at %d", i, off)
				}
			}
			if r := <-publish(s, sized(64<<10), "and more"); !isFull(r) || !strings.Contains(r.Err.Error(), "1048576 bytes") {
				t.Fatalf("beyond the bound: %v", r.Err)
			}
			if off := mustPublish(t, s, sized(64<<10)); off != 15 {
				t.Errorf("what just fits is at %d", off)
			}
			for range 3 {
				if r := <-publish(s, "x"); !isFull(r) {
					t.Errorf("the shard is full: %v", r.Err)
				}
			}
			if s.Oldest() != 0 || s.Mark() != 16 {
				t.Errorf("it holds %d to %d", s.Oldest(), s.Mark())
			}
			if l == nil { // every record is readable
				got, _ := drain(t, subscribe(t, s, from(1, offered(1), 0)))
				if len(got) != 16 {
					t.Errorf("%d records", len(got))
				}
			}
		})
	}
}

// Writes in flight count against the limit, and a write group is accepted in part.
func TestWritesInFlightCountTowardMaxBytes(t *testing.T) {
	l := &fakeLog{}
	s := openShard(t, Config{MaxBytes: 1000}, l)
	first := publish(s, sized(500))
	rest := []<-chan Result{publish(s, sized(400)), publish(s, sized(200)), publish(s, sized(100))} // they wait for the commit
	l.release()
	if r := <-first; r.Err != nil {
		t.Fatal(r.Err)
	}
	if r := <-rest[0]; r.Err != nil || r.Offset != 1 {
		t.Errorf("the second: %+v", r)
	}
	if r := <-rest[1]; !isFull(r) {
		t.Errorf("one that does not fit: %+v", r)
	}
	if r := <-rest[2]; r.Err != nil || r.Offset != 2 {
		t.Errorf("one that does: %+v", r)
	}
}

// A rejected batch does not use up its sequence number, and a full shard still acknowledges duplicates.
func TestFullShardDeduplicates(t *testing.T) {
	l := &fakeLog{auto: true}
	s := openShard(t, Config{MaxBytes: 1000}, l)
	if r := <-idempotent(s, 7, 0, sized(990)); r.Err != nil {
		t.Fatal(r.Err)
	}
	if r := <-idempotent(s, 7, 1, "b", "c"); !isFull(r) {
		t.Errorf("no room for the second: %v", r.Err)
	}
	if r := <-idempotent(s, 7, 0, sized(990)); r.Err != nil || r.Offset != 0 {
		t.Errorf("a repeat of the first: %+v", r)
	}
	var e *RefusedError
	if r := <-idempotent(s, 7, 2, "d"); !errors.As(r.Err, &e) || *e != (RefusedError{Reason: SequenceGap, Expected: 1}) {
		t.Errorf("the third before the second: %v", r.Err)
	}
	l.mu.Lock()
	l.oldest = l.next // retention has removed the records
	l.mu.Unlock()
	if r := <-idempotent(s, 7, 1, "b", "c"); r.Err != nil || r.Offset != 1 {
		t.Errorf("the second, with room: %+v", r)
	}
}

// Expire is called only when a write does not fit. A generation-start record is exempt from the limit.
func TestExpiryFreesCapacity(t *testing.T) {
	l := &fakeLog{auto: true}
	asked, old := 0, false
	s := openShard(t, Config{MaxBytes: 1000, Expire: func() {
		if asked++; old {
			l.mu.Lock()
			l.oldest = l.next
			l.mu.Unlock()
		}
	}}, l)
	mustPublish(t, s, sized(990))
	if asked != 0 {
		t.Errorf("asked %d times while there was room", asked)
	}
	if r := <-publish(s, "x"); !isFull(r) || asked != 1 {
		t.Errorf("nothing is old: %v, asked %d times", r.Err, asked)
	}
	hidden := make(chan Result, 1)
	s.StartGeneration([]byte("term"), func(r Result) { hidden <- r })
	if r := <-hidden; r.Err != nil {
		t.Errorf("a start of a generation: %v", r.Err)
	}
	old = true
	if off := mustPublish(t, s, sized(990)); off != 2 {
		t.Errorf("at %d", off)
	}
	if d := cmp.Diff([]uint64{2, 3}, []uint64{s.Oldest(), s.Mark()}); d != "" {
		t.Errorf("what is left (-want +got):\n%s", d)
	}
}
