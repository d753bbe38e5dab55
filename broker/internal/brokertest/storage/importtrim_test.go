package storage

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// importWithoutState copies the log of a stream with one shard to a new stream.
func importWithoutState(t *testing.T, api *admin.Client, from, to string) {
	t.Helper()
	ctx := brokertest.Bounded(t)
	st, err := api.Stream(ctx, brokertest.Named(from))
	testkit.Must(t, err)
	source := admin.ShardRef{Name: brokertest.Named(from), Incarnation: st.Incarnation}
	page, err := api.ReadLog(ctx, source, 0)
	testkit.Must(t, err)
	st.Spec.Name = brokertest.Named(to)
	st, err = api.BeginRestore(ctx, admin.RestoreRequest{Spec: st.Spec, Source: from, FirstOffsets: []uint64{page.OldestOffset}, HighestOffset: page.NextOffset})
	testkit.Must(t, err)
	for len(page.Records) > 0 {
		imported, err := api.ImportLog(ctx, admin.ShardRef{Name: brokertest.Named(to), Incarnation: st.Incarnation}, page.Records)
		testkit.Must(t, err)
		page, err = api.ReadLog(ctx, source, imported.NextOffset)
		testkit.Must(t, err)
	}
	_, err = api.FinishRestore(ctx, brokertest.Named(to), admin.FinishRestoreRequest{Incarnation: st.Incarnation, NextOffsets: []uint64{page.NextOffset}})
	testkit.Must(t, err)
}

func TestReadEndsInAnImportedLogThatEndsInTrims(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := simcluster.Start(t, 1).Members()[0]
		c := n.Client()
		for _, name := range []string{"Durable", "Quorum"} {
			brokertest.CreateStream(t, n, admin.StreamSpec{Name: brokertest.Named(name), Durability: name})
			var last uint64
			for range 3 {
				receipt, err := c.Publish(brokertest.Bounded(t), brokertest.StreamOf(name), client.Message{Payload: []byte("x")})
				testkit.Must(t, err)
				last = receipt.Offset
			}
			for _, before := range []uint64{last - 1, last} {
				_, err := c.Trim(brokertest.Bounded(t), brokertest.StreamOf(name), client.Trim{Before: before})
				testkit.Must(t, err)
			}
			for range 2 { // the second import also ends in the gap of the first
				importWithoutState(t, n.Admin(), name, name+"-copy")
				name += "-copy"
				sub, err := c.SubscribeAll(brokertest.Bounded(t), brokertest.StreamOf(name), client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: client.Earliest()}, ToEnd: true})
				testkit.Must(t, err)
				e, err := sub.Next(brokertest.Bounded(t))
				testkit.Must(t, err)
				if _, err := sub.Next(brokertest.Bounded(t)); e.Offset != last || !errors.Is(err, client.ErrEndReached) {
					t.Errorf("read %s: got offset %d and %v, want %d and the end", name, e.Offset, err, last)
				}
			}
		}
	})
}
