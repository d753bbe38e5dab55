package client_test

import (
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

func TestRetryCauseLastsWhileRecordsAreRetried(t *testing.T) {
	testkit.Raced(t)
	for _, cfg := range []client.PublisherConfig{{Idempotent: true}, {AtLeastOnce: true}} {
		testkit.Simulate(t, func(t *testing.T) {
			ctx, n := t.Context(), simcluster.New(t, testkit.Seed(t)).AddStandalone("a").Start()
			name := admin.Name{Tenant: simcluster.Tenant, Namespace: "default", Stream: "s"}
			_, _, err := n.Admin().CreateStream(ctx, admin.StreamSpec{Name: name}, "")
			testkit.Must(t, err)
			p, err := n.Client().NewPublisher(client.Stream{Namespace: name.Namespace, Name: name.Stream}, cfg)
			testkit.Must(t, err)
			n.Disk().SetFree(0)
			time.Sleep(time.Minute)
			_, err = p.Publish(ctx, client.Message{Payload: []byte("x")})
			testkit.Must(t, err)
			for range 20 {
				time.Sleep(300 * time.Millisecond)
				if e, ok := errors.AsType[*client.Error](p.RetryCause()); !ok || e.Code != wire.CodeOverloaded {
					t.Fatalf("%+v: while the disk is full: %v", cfg, p.RetryCause())
				}
			}
			n.Disk().SetFree(1 << 40)
			testkit.Must(t, p.Flush(ctx))
			testkit.Must(t, p.RetryCause())
		})
	}
}
