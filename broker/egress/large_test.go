package egress

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

const largeRecord = 1 << 20

// runCopying starts a subscription on its own connection that needs a private copy of each large frame.
func (x *fixture) runCopying(t *testing.T, w Writer) {
	t.Helper()
	x.ids++
	sub, err := x.shard.Subscribe(stream.SubscribeOptions{ID: x.ids})
	if err != nil {
		t.Fatal(err)
	}
	x.Start(x.NewConn(x.ids), sub, w, func(stream.End) {})
}

func (f *fakeStream) received() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bytes.Clone(f.got)
}

func TestSlowSubscribersYieldLargeFrameMemory(t *testing.T) {
	for name, credit := range map[string]int{"stalled": 0, "slow": 16 << 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				budget := memory.New(1<<30, nil)
				x := newFixture(t, Config{LargeBytes: 5 * largeRecord / 2, Memory: budget}, stream.Config{Memory: budget})
				slow, healthy := make([]*fakeStream, 8), newFakeStream(1<<30)
				for i := range slow {
					slow[i] = newFakeStream(100 << 10)
					x.runCopying(t, slow[i])
				}
				x.runCopying(t, healthy)
				for i := range 4 {
					payload := bytes.Repeat([]byte{byte(i), 1, 2, 3, 4}, largeRecord/5)
					x.shard.Publish(&stream.Publish{Records: wire.RecordsOf(payload), Done: func(stream.Result) {}})
					for range 15 {
						time.Sleep(100 * time.Millisecond)
						synctest.Wait()
						if n := budget.Used(memory.Egress); n > 3*largeRecord {
							t.Fatalf("subscribers hold %d bytes", n)
						}
						for _, w := range slow {
							w.grant(credit)
						}
					}
					if n := len(healthy.received()); n < (i+1)*len(payload) {
						t.Fatalf("after record %d, the healthy subscriber has %d bytes", i, n)
					}
				}
				for _, w := range slow {
					w.grant(1 << 30)
				}
				time.Sleep(time.Second)
				for i, w := range slow {
					if !bytes.Equal(w.received(), healthy.received()) {
						t.Errorf("subscriber %d received different bytes after its memory was revoked", i)
					}
				}
				if n := budget.Used(memory.Egress); n != 0 {
					t.Errorf("idle subscribers hold %d bytes", n)
				}
			})
		})
	}
}

func TestStalledSubscribersDoNotKeepEvictedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 6 * largeRecord
		budget := memory.New(limit, nil)
		x := newFixture(t, Config{Memory: budget}, stream.Config{Memory: budget})
		healthy, first := newFakeStream(1<<30), newFakeStream(1000)
		x.run(t, healthy)
		_, ended := x.run(t, first)
		for range 16 { // each subscriber stalls in a different record
			w := newFakeStream(1000)
			defer w.drop()
			x.run(t, w)
			x.publish(t, largeRecord)
			time.Sleep(stalledLoanTime)
			if u := budget.Usage(); u.Total() > limit+stepBytes {
				t.Fatalf("usage %v", u)
			}
		}
		got, _, _ := healthy.offsets(t)
		consecutive(t, got, 16)
		first.grant(1 << 30)
		if e := <-ended; e.Reason != stream.EndSlow || e.Next != 0 || first.reset == nil || len(first.received()) != stepBytes {
			t.Errorf("end %+v after %d bytes, want a reset with nothing after the partial frame", e, len(first.received()))
		}
	})
}

func TestProgressingSubscriberKeepsEvictedMemoryRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := memory.New(8*largeRecord, nil)
		x := newFixture(t, Config{Memory: budget}, stream.Config{Memory: budget})
		w := newFakeStream(0)
		x.run(t, w)
		for range 17 {
			x.publish(t, largeRecord)
			time.Sleep(2 * minLoanTime)
			w.grant(stepBytes)
		}
		synctest.Wait()
		if got, _, _ := w.offsets(t); len(got) != 1 || x.shard.Oldest() == 0 {
			t.Errorf("received %v; the oldest retained offset is %d", got, x.shard.Oldest())
		}
	})
}
