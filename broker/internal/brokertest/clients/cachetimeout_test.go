package clients

import (
	"context"
	"errors"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestAbandonedPutHasUnknownOutcome(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		core := brokertest.NewCluster(t).AddStandalone("core").Start()
		brokertest.CreateStream(t, core, brokertest.CacheSpec("c", "Durable", 1))
		c := core.Client(func(cfg *client.Config) { cfg.RequestTimeout = 2 * time.Second }).Cache("default", "c")
		put := func(ctx context.Context, value string) error {
			_, err := c.Put(ctx, "k", []byte(value), 0)
			return err
		}
		testkit.Eventually(t, "the first put", func() bool { return put(t.Context(), "first") == nil })

		ctx, cancel := context.WithCancel(t.Context())
		entered, release := core.Disk().Hold(faultfs.OpDatasync, nil)
		defer release()
		go func() {
			<-entered
			cancel()
		}()
		if err := put(ctx, "cancelled"); !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled put: %v", err)
		}
		if err := put(ctx, "not sent"); !errors.Is(err, context.Canceled) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("put with an ended context: %v", err)
		}
		if err := put(t.Context(), "timed out"); !errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrRetryable) {
			t.Errorf("put without a response: %v", err)
		}
		release()
		testkit.Eventually(t, "the abandoned put to be applied", func() bool {
			e, _, err := c.Get(t.Context(), "k")
			return err == nil && string(e.Value) == "timed out"
		})
	})
}
