package mirror

import (
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// A standby that began at offset 0 would stop as overtaken.
func TestOpeningShardIsNotListedAsEmpty(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n, ctx := simcluster.Start(t, 1).Nodes()[0], t.Context()
		api, spec := n.Admin(), admin.StreamSpec{Name: admin.Name{Tenant: "dev", Namespace: "default", Stream: "orders"}}
		_, _, err := api.CreateStream(ctx, spec, "")
		testkit.Must(t, err)
		_, err = n.Client().Publish(ctx, client.Stream{Namespace: "default", Name: "orders"}, client.Message{Payload: []byte("a")})
		testkit.Must(t, err)
		testkit.Must(t, api.DeleteStream(ctx, spec.Name))

		n.Disk().SetSyncLatency(100 * time.Millisecond)
		var create sync.WaitGroup
		defer create.Wait()
		create.Go(func() {
			if _, _, err := api.CreateStream(ctx, spec, ""); err != nil {
				t.Errorf("recreate the stream: got %v, want no error", err)
			}
		})
		var req admin.StandbyRequest
		testkit.Eventually(t, "the first offset is known", func() bool {
			source, err := api.Stream(ctx, spec.Name)
			if err == nil {
				req, err = admin.NewStandbyRequest(source)
			}
			return err == nil
		})
		if req.FirstOffsets[0] == 0 {
			t.Error("request a standby of a recreated stream: got the first offset 0, want one above the deleted record")
		}
	})
}

func TestLeaderlessShardHasNoKnownFirstOffset(t *testing.T) {
	source := admin.Stream{Spec: admin.StreamSpec{Durability: "Quorum", Shards: 1}, Shards: []admin.Shard{{Group: 1}}}
	if req, err := admin.NewStandbyRequest(source); !hasCode(err, admin.CodeShardUnavailable) {
		t.Errorf("request a standby: got the offsets %v and error %v, want shard_unavailable", req.FirstOffsets, err)
	}
}
