package service

import (
	"slices"
	"testing"
	"testing/synctest"

	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/stream"
)

// gatedShard queues the publish with sequence 1 only once its gate is closed.
type gatedShard struct {
	stream.Place

	gate   chan struct{}
	queued []uint64
}

func (g *gatedShard) Publish(p *stream.Publish) {
	if p.Sequence == 1 {
		<-g.gate
	}
	g.queued = append(g.queued, p.Sequence)
}

func TestPublisherEpochOrdersSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &Service{fences: publishFences{byKey: map[fenceKey]*publishFence{}}}
		shard := &gatedShard{gate: make(chan struct{})}
		var sessions []*Session
		open := func(tenant string, publisher, epoch uint64) *Session {
			s := &Session{svc: svc, principal: auth.NewPrincipal("app", tenant, nil)}
			s.SetPublisherEpoch(publisher, epoch)
			sessions = append(sessions, s)
			return s
		}
		var rejected []uint64
		submit := func(s *Session, n uint64) {
			s.Submit(&Publish{Publish: stream.Publish{Sequence: n, Done: func(stream.Result) { rejected = append(rejected, n) }}}, shard)
		}

		old := open("a", 7, 1)
		go submit(old, 1)
		synctest.Wait()
		go submit(open("a", 7, 3), 2) // must wait for 1, which has passed the epoch check
		synctest.Wait()
		close(shard.gate)
		synctest.Wait()
		submit(old, 3)
		submit(open("a", 7, 2), 4)
		submit(open("a", 8, 1), 5)
		submit(open("b", 7, 1), 6)
		if !slices.Equal(shard.queued, []uint64{1, 2, 5, 6}) || !slices.Equal(rejected, []uint64{3, 4}) {
			t.Errorf("queued %v and rejected %v, want [1 2 5 6] and [3 4]", shard.queued, rejected)
		}

		old.SetPublisherEpoch(9, 1)
		for _, s := range sessions {
			s.Close()
		}
		if n := len(svc.fences.byKey); n != 0 {
			t.Errorf("%d publishers remain after all sessions have closed", n)
		}
	})
}
