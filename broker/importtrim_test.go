package broker_test

import (
	"errors"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// importWithoutState copies the log of a stream with one shard to a new stream.
func importWithoutState(t *testing.T, api *admin.Client, from, to string) {
	t.Helper()
	ctx := bounded(t)
	st, err := api.Stream(ctx, named(from))
	testkit.Must(t, err)
	source := admin.ShardRef{Name: named(from), Incarnation: st.Incarnation}
	page, err := api.ReadLog(ctx, source, 0)
	testkit.Must(t, err)
	st.Spec.Name = named(to)
	st, err = api.BeginRestore(ctx, admin.RestoreRequest{Spec: st.Spec, Source: from, FirstOffsets: []uint64{page.OldestOffset}, HighestOffset: page.NextOffset})
	testkit.Must(t, err)
	for len(page.Records) > 0 {
		imported, err := api.ImportLog(ctx, admin.ShardRef{Name: named(to), Incarnation: st.Incarnation}, page.Records)
		testkit.Must(t, err)
		page, err = api.ReadLog(ctx, source, imported.NextOffset)
		testkit.Must(t, err)
	}
	_, err = api.FinishRestore(ctx, named(to), admin.FinishRestoreRequest{Incarnation: st.Incarnation, NextOffsets: []uint64{page.NextOffset}})
	testkit.Must(t, err)
}

func TestReadEndsInAnImportedLogThatEndsInTrims(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		n := simcluster.Start(t, 1).Members()[0]
		c := n.Client()
		for _, name := range []string{"Durable", "Quorum"} {
			createStream(t, n, admin.StreamSpec{Name: named(name), Durability: name})
			var last uint64
			for range 3 {
				receipt, err := c.Publish(bounded(t), streamOf(name), client.Message{Payload: []byte("x")})
				testkit.Must(t, err)
				last = receipt.Offset
			}
			for _, before := range []uint64{last - 1, last} {
				_, err := c.Trim(bounded(t), streamOf(name), client.Trim{Before: before})
				testkit.Must(t, err)
			}
			for range 2 { // the second import also ends in the gap of the first
				importWithoutState(t, n.Admin(), name, name+"-copy")
				name += "-copy"
				sub, err := c.SubscribeAll(bounded(t), streamOf(name), client.StreamConfig{SubscribeConfig: client.SubscribeConfig{Start: client.Earliest()}, ToEnd: true})
				testkit.Must(t, err)
				e, err := sub.Next(bounded(t))
				testkit.Must(t, err)
				if _, err := sub.Next(bounded(t)); e.Offset != last || !errors.Is(err, client.ErrEndReached) {
					t.Errorf("read %s: got offset %d and %v, want %d and the end", name, e.Offset, err, last)
				}
			}
		}
	})
}
