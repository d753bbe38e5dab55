package egress

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// continuedStream stays open after an eviction.
type continuedStream struct {
	*fakeStream
	Remainder
}

func (*continuedStream) Preamble() ([]byte, error) { return nil, nil }
func (*continuedStream) Close() error              { return nil }

func (*continuedStream) LastFrame(e stream.End) wire.Message {
	if e.Reason == stream.EndDeposed {
		return NoFrame
	}
	return nil
}

func TestSuccessorCompletesOnlyAnIdenticalFrame(t *testing.T) {
	for name, fill := range map[string]byte{"identical": 0, "different": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				evicting, other := newFixture(t, Config{LargeBytes: largeRecord}, stream.Config{}), newFixture(t, Config{}, stream.Config{})
				w, healthy := &continuedStream{fakeStream: newFakeStream(1000)}, newFakeStream(1<<30)
				start := func(x *fixture, to Writer) *stream.Subscription {
					x.ids++
					sub, err := x.shard.Subscribe(stream.SubscribeOptions{ID: x.ids, Start: wire.StartAt(0)})
					testkit.Must(t, err)
					x.Start(x.NewConn(x.ids), sub, to, func(stream.End) {})
					time.Sleep(2 * stalledLoanTime)
					synctest.Wait()
					return sub
				}
				evicting.publish(t, largeRecord)
				other.shard.Publish(&stream.Publish{Records: wire.RecordsOf(bytes.Repeat([]byte{fill}, largeRecord)), Done: func(stream.Result) {}})
				first := start(evicting, w)
				start(evicting, healthy) // takes the stalled frame's memory
				first.Evict(nil)
				w.grant(1 << 30)
				synctest.Wait()
				want := w.received()
				if len(want) == 0 || len(want) >= largeRecord || w.reset != nil {
					t.Fatalf("evict: got %d bytes and reset %t, want part of a frame and no reset", len(want), w.reset != nil)
				}
				if start(other, w); fill == 0 {
					want = healthy.received()
				}
				if got, reset := w.received(), w.reset != nil; !bytes.Equal(got, want) || reset != (fill != 0) {
					t.Errorf("continue: got %d bytes and reset %t, want %d matching bytes and %t", len(got), reset, len(want), fill != 0)
				}
			})
		})
	}
}
