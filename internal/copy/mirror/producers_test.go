package mirror

import (
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
	"felix.dev/felix/internal/testkit/simcluster"
)

func publishSequence(t *testing.T, n *simcluster.Node, name admin.Name, sequence int) uint64 {
	t.Helper()
	c, p := n.Client(), fieldtest.Producer{Stream: name.Stream}
	defer c.Close()
	offsets, err := p.Send(c, 1, sequence, sequence+1)
	if err != nil {
		t.Fatalf("publish batch %d to %s: got %v, want no error", sequence, name, err)
	}
	return offsets[0]
}

func TestPromotionCopiesProducersOfRemovedRecords(t *testing.T) {
	testkit.Raced(t)
	testkit.Simulate(t, func(t *testing.T) {
		east, west := simcluster.Start(t, 1).Nodes()[0], simcluster.Start(t, 1).Nodes()[0]
		m, offsets := &Mirror{Source: east.Admin(), Target: west.Admin()}, map[admin.Name]uint64{}
		for _, durability := range []string{"Durable", "Quorum"} {
			name := nameOf("orders" + durability)
			_, _, err := m.Source.CreateStream(t.Context(), admin.StreamSpec{Name: name, Durability: durability}, "")
			testkit.Must(t, err)
			time.Sleep(time.Second) // the shard opens
			offsets[name] = publishSequence(t, east, name, 0)
			end := publishSequence(t, east, name, 1) + fieldtest.BatchRecords
			_, err = east.Client().Trim(t.Context(), client.Stream{Namespace: name.Namespace, Name: name.Stream}, client.Trim{Before: end})
			testkit.Must(t, err)
			testkit.Must(t, m.Resync(t.Context(), name))
			testkit.Must(t, m.Promote(t.Context(), name))
		}
		for i, stop := range []func(){west.PowerOff, west.Stop} {
			stop()
			west.Start()
			time.Sleep(5 * time.Second) // the shards elect their leader
			for name, want := range offsets {
				if got := publishSequence(t, west, name, 0); got != want {
					t.Errorf("retry on %s after restart %d: got offset %d, want %d", name, i, got, want)
				}
				publishSequence(t, west, name, 2+i)
			}
		}
	})
}
