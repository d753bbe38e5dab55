package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/internal/testkit"
)

func isFull(r stream.Result) bool {
	var e *stream.Error
	return errors.As(r.Err, &e) && e.Reason == stream.ReasonStreamFull
}

func idempotentPublish(sequence uint64, payload string) *stream.Publish {
	return &stream.Publish{Records: region(payload), HasProducer: true, Producer: 7, Sequence: sequence}
}

// Every leader rejects publishes to a full shard. No records are removed for size, but they still expire by
// age.
func TestFullShardRejectsPublishes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 3, nil)
		a := b.lead(0)
		set := testSpec{MaxBytes: 100 << 10, KeepAll: true}
		key := b.openShard(a, 0, Opening{Spec: spec(set)})
		big := strings.Repeat("x", 10<<10)
		if r := a.wait(a.publishAsync(key, idempotentPublish(0, big))); r.Err != nil {
			t.Fatal(r.Err)
		}
		for range 8 {
			a.mustPublish(key, big)
		}
		for i := range 2 {
			k := b.lead(i)
			if r := k.publish(key, big); !isFull(r) || !strings.Contains(r.Err.Error(), "102400 bytes") {
				t.Fatalf("leader %d: %v", i, r.Err)
			}
			if r := k.wait(k.publishAsync(key, idempotentPublish(0, big))); r.Err != nil || r.Offset != 0 {
				t.Errorf("leader %d: a repeat of the first batch: %+v", i, r)
			}
			if r := k.wait(k.publishAsync(key, idempotentPublish(1, big))); !isFull(r) {
				t.Errorf("leader %d: the second batch of a producer: %v", i, r.Err)
			}
			k.g.proposeTrims()
		}
		b.checkReplicasEqual(key)
		if s := a.shard(key); s.Oldest() != 0 || s.Mark() != 9 {
			t.Errorf("there is %d to %d", s.Oldest(), s.Mark())
		}

		c := b.lead(2)
		set.MaxAge = time.Hour
		if err := c.g.Configure(t.Context(), key, spec(set)); err != nil {
			t.Fatal(err)
		}
		c.g.proposeTrims()
		if r := c.publish(key, big); !isFull(r) {
			t.Errorf("nothing is an hour old: %v", r.Err)
		}
		b.clockOffset.Store(int64(2 * time.Hour))
		c.g.proposeTrims()
		for _, k := range b.nodes {
			k.awaitLogBytes(t, key, 1<<10)
		}
		if r := c.wait(c.publishAsync(key, idempotentPublish(1, big))); r.Err != nil || r.Offset != 10 { // after the generation-start record
			t.Errorf("with room: %+v", r)
		}
		b.settle()
		for _, k := range b.nodes {
			i := k.shard(key).Info()
			if d := cmp.Diff([]uint64{9, 11}, []uint64{i.Oldest, i.Mark}); d != "" || i.LogBytes > 20<<10 {
				t.Errorf("%s has %d bytes (-want +got):\n%s", k.name, i.LogBytes, d)
			}
		}
		set.MaxBytes = 1 << 20
		if err := c.g.Configure(t.Context(), key, spec(set)); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			c.mustPublish(key, big)
		}
		b.checkReplicasEqual(key)
	})
}

// Pending publishes reserve capacity, and release it if they are not written.
func TestPendingPublishesReserveCapacity(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		b := newFixture(t, 1, nil)
		a := b.lead(0)
		key := b.openShard(a, 0, Opening{Spec: spec(testSpec{MaxBytes: 100 << 10, KeepAll: true})})
		a.pause(true)
		answers := b.publishMany(a, key, 12, 10<<10)
		for i, c := range answers[9:] {
			if r := a.wait(c); !isFull(r) {
				t.Errorf("publish %d: %+v", 9+i, r)
			}
		}
		a.pause(false)
		for i, c := range answers[:9] {
			if r := a.wait(c); r.Err != nil || r.Offset != uint64(i) {
				t.Errorf("publish %d: %+v", i, r)
			}
		}
		if n := a.g.find(key).reservedBytes.Load(); n != 0 {
			t.Errorf("%d bytes are under way", n)
		}
	})
}
