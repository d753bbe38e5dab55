package egress

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/base/memory"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
)

// discardStream accepts every write.
type discardStream struct{ *fakeStream }

func (discardStream) Write(b []byte) (int, error) { return len(b), nil }
func (discardStream) TryWriteAll([]byte) error    { return nil }

// BenchmarkAccounting alternates rounds of publishing and delivery with and without a memory budget, and reports the
// median of the time added. It has no network or disk, so a broker's relative cost is lower.
func BenchmarkAccounting(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	for _, c := range []struct{ size, subscribers int }{{256, 0}, {4096, 0}, {256, 20}, {4096, 20}, {1 << 20, 10}} {
		b.Run(fmt.Sprintf("size=%d/subscribers=%d", c.size, c.subscribers), func(b *testing.B) {
			var ratios, added []float64
			for b.Loop() {
				var took [2]time.Duration
				for j := range took {
					side := (len(ratios) + j) % 2
					took[side] = timeRound(b, []*memory.Budget{nil, memory.New(1<<30, nil)}[side], c.size, c.subscribers)
				}
				ratios = append(ratios, float64(took[1])/float64(took[0]))
				added = append(added, float64(took[1]-took[0])/float64(publishesPerRound(c.size)))
			}
			slices.Sort(ratios)
			b.ReportMetric(100*(ratios[len(ratios)/2]-1), "%added")
			slices.Sort(added)
			b.ReportMetric(added[len(added)/2], "ns-added/publish")
		})
	}
}

func publishesPerRound(size int) int { return min(4000, 64<<20/size) }

func timeRound(b *testing.B, budget *memory.Budget, size, subscribers int) time.Duration {
	runtime.GC() // otherwise a round pays for the garbage of the other side
	e, err := New(Config{Memory: budget})
	if err != nil {
		b.Fatal(err)
	}
	s, err := stream.Open(stream.Config{Memory: budget, Queue: stream.Queue{Entries: 1 << 20}}, nil)
	if err != nil {
		b.Fatal(err)
	}
	for id := range uint64(subscribers) {
		sub, err := s.Subscribe(stream.SubscribeOptions{ID: id, Offsets: true})
		if err != nil {
			b.Fatal(err)
		}
		e.Start(e.NewConn(id), sub, discardStream{newFakeStream(0)}, func(stream.End) {})
	}
	p := &stream.Publish{Records: wire.RecordsOf(make([]byte, size)), Done: func(stream.Result) {}}
	start := time.Now()
	for range publishesPerRound(size) {
		s.Publish(p) // a memory shard completes the publish before it returns
	}
	if err := s.Close(context.Background(), stream.EndShutdown); err != nil {
		b.Fatal(err)
	}
	e.Close()
	return time.Since(start)
}
