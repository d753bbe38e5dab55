package backup

import (
	"context"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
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
