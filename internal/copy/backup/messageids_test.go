package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/format/shardstate"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRestoresTheMessageIDsOfRestoredRecordsOnly(t *testing.T) {
	t.Parallel()
	d, r := deploy(t, 1), openRepository(t, t.TempDir())
	publish := func(stream, id string) (receipt client.Receipt) {
		testkit.Retry(t, "the publish", 20*time.Millisecond, func(ctx context.Context) (err error) {
			receipt, err = d.records.Publish(ctx, client.Stream{Namespace: "default", Name: stream}, client.Message{ID: id})
			return err
		})
		return receipt
	}
	d.create(admin.StreamSpec{Name: named("orders")})
	publish("orders", "early")
	rewound := ordersAs("rewound")
	rewound.Until = r.moment()
	publish("orders", "late")
	r.create(d)
	publish("orders", "after the backup")
	r.restore(d, ordersAs("whole"))
	r.restore(d, rewound)
	for stream, restored := range map[string]int{"whole": 2, "rewound": 1} {
		for i, id := range []string{"early", "late", "after the backup"} {
			if got := publish(stream, id); got.Duplicate != (i < restored) || got.Duplicate && got.Offset != uint64(i) {
				t.Errorf("%s, ID %q: got %+v", stream, id, got)
			}
		}
	}
}

// The broker forgets an ID with the first batch that lists it.
func TestUntilListsAReusedMessageIDOnlyInItsNewestBatch(t *testing.T) {
	testkit.Raced(t)
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c, r := simcluster.New(t, testkit.Seed(t)), openRepository(t, t.TempDir())
		n := c.AddStandalone("source").Start()
		d := &deployment{Client: n.Admin(), records: n.Client(), t: t}
		d.create(admin.StreamSpec{Name: named("orders")})
		d.publishID("orders", 1)
		d.publishID("orders", 2)
		r.create(d)
		testkit.Must(t, d.records.Close())
		n.Stop()
		time.Sleep(48 * time.Hour)
		d = &deployment{Client: n.Start().Admin(), records: n.Client(), t: t}
		for i := 0; d.publishID("orders", 1).Duplicate; i++ {
			if time.Sleep(time.Minute); i == 120 {
				t.Fatal("publish after two days: got a duplicate, want the ID to have expired")
			}
		}
		o := ordersAs("copy")
		o.Until = r.moment()
		r.create(d)
		r.restore(d, o)
		var got []uint64
		for _, batch := range d.state("copy").From(shardstate.TableMessageIDAges, "") {
			got = append(got, batch.Version)
		}
		if want := []uint64{1, 2}; !slices.Equal(got, want) {
			t.Errorf("offsets of the batches: got %v, want %v", got, want)
		}
	})
}
