package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/internal/testkit"
)

// fakeMover records the requested migrations, and fails the first attempt.
type fakeMover struct {
	mu       sync.Mutex
	requests []string
}

func (m *fakeMover) move(_ context.Context, s ShardMove) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests = append(m.requests, fmt.Sprintf("%s/%d from %s at %d", s.Entry.Spec.Name.Stream, s.Shard, s.From, s.Epoch))
	if len(m.requests) == 1 {
		return errors.New("no route")
	}
	return nil
}

// Unreplicated shards leave a draining broker. The new owner copies durable shards, with retries, and Memory
// shards move without a copy.
func TestDrainMigratesShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestCluster(t)
		movers := map[string]*fakeMover{"a": {}, "b": {}}
		moving := func(node string) func(*Config) { return func(c *Config) { c.MoveShard = movers[node].move } }
		a := w.newBroker("a").mustStart(withBootstrap, moving("a"))
		b := w.newBroker("b").mustStart(withJoin(a), moving("b"))
		w.converged(a, b)
		name := func(s string) catalog.Name { return catalog.Name{Tenant: "t", Namespace: "n", Stream: s} }
		for i, d := range []catalog.Durability{catalog.Durable, catalog.Memory} {
			r, err := b.cluster.Propose(t.Context(), catalog.CreateStream{
				Spec:        catalog.StreamSpec{Name: name(string(d)), Shards: 2, Durability: d},
				Incarnation: strings.Repeat(fmt.Sprint(i), 32), Places: []catalog.ShardPlace{{Owner: "a"}, {Owner: "b"}},
			})
			if err != nil || r.Err != nil || !r.Created {
				t.Fatalf("got %+v, %v", r, err)
			}
		}
		if err := b.cluster.SetDraining(t.Context(), "a", true); err != nil {
			t.Fatal(err)
		}
		if err := b.cluster.SetDraining(t.Context(), "b", true); !errors.Is(err, ErrRefused) {
			t.Errorf("the last one is drained, too: %v", err)
		}
		w.waitUntil("nothing is left", func() error {
			for _, s := range b.cluster.Status(t.Context()).Brokers {
				if s.NodeID == "a" && s.Holds.Shards+s.Holds.Replicas != 0 {
					return errAt(a, "holds %+v", s.Holds)
				}
			}
			return nil
		})
		for _, d := range []string{"Durable", "Memory"} {
			e, err := b.cluster.State().Get(name(d))
			if err != nil {
				t.Fatal(err)
			}
			if p := e.Places[0]; p.Owner != "b" || p.Epoch != 2 || p.Moving != "" || e.Places[1].Epoch != 1 {
				t.Errorf("%s: got %+v", d, e.Places)
			}
		}
		movers["b"].mu.Lock()
		defer movers["b"].mu.Unlock()
		if got := strings.Join(movers["b"].requests, ", "); got != "Durable/0 from a at 1, Durable/0 from a at 1" {
			t.Errorf("asked for %s", got)
		}
	})
}

func TestMoveNoteOmitsInternalPrefixes(t *testing.T) {
	err := errors.New("copy from broker a: peer: call shard.status to a: internal: broker: the shard is not open")
	if got, want := moveNote(err), "copy from broker a: the shard is not open"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
