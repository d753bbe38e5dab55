package clients

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/simnet"
)

// If a stream is recreated while the relay is disconnected, its subscribers get the same cursor error as upstream, not
// the new stream's records.
func TestRelayNoticesAnotherIncarnation(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		through := relay.Client()
		brokertest.PublishNumbers(t, through, "s", 0, 10)
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		brokertest.ExpectNumbers(t, sub, 0, 10)

		core.Stop()
		at := core.Config.Listen
		core.Config.Listen = c.Net.FreeAddr(core.Name) // an address that the relay does not know
		core.Start()
		if err := core.Broker().Admin().DeleteStream(ctx, brokertest.Named("s")); err != nil {
			t.Fatal(err)
		}
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s"), Shards: 2})
		elsewhere := core.Client()
		for range 5 {
			if _, err := elsewhere.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("new")}); err != nil {
				t.Fatal(err)
			}
		}
		core.Stop()
		core.Config.Listen = at
		core.Start()

		_, err = sub.Next(ctx)
		var gone *client.CursorError
		if !errors.As(err, &gone) || gone.Reason != wire.CursorTooOld || gone.Requested != 10 {
			t.Errorf("the reader of the first stream: %v", err)
		}
		shards, err := through.Shards(ctx, brokertest.StreamOf("s"))
		if err != nil || shards.Count != 2 {
			t.Errorf("the second stream: %+v, %v", shards, err)
		}
		sub, err = through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		if e, err := sub.Next(ctx); err != nil || string(e.Payload) != "new" || e.Offset != gone.Available {
			t.Errorf("its first record: %+v, %v; available was %d", e, err, gone.Available)
		}
	})
}

// Lagging subscribers wait for a history slot, and all receive every record.
func TestRelayLimitsHistorySubscribers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.HistoryReaders, cfg.Relay.Backfill = 2, 1 }).Start()
		brokertest.PublishNumbers(t, core.Client(), "s", 0, 300)
		through := relay.Client()
		var wg sync.WaitGroup
		for i := range 12 {
			wg.Go(func() {
				sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(uint64(i))})
				if err != nil {
					t.Error(err)
					return
				}
				defer func() { _ = sub.Close() }()
				brokertest.ExpectNumbers(t, sub, i, 300-i)
			})
		}
		done := make(chan struct{})
		go func() { wg.Wait(); close(done) }()
		// Count at the relay, because the upstream may see the next subscription start before the previous one ends.
		most := 0.0
		for over := false; !over; {
			select {
			case <-done:
				over = true
			default:
				at, err := gathered(relay, "felix_relay_history_subscriptions")
				if err != nil {
					t.Fatal(err)
				}
				most = max(most, at)
				time.Sleep(simnet.Latency)
			}
		}
		if most > 2 {
			t.Errorf("%v readers of history at a time, of which 2 may be", most)
		}
	})
}

// A history subscriber that leaves while waiting for the upstream releases its slot immediately.
func TestClosedSubscriberReleasesRelayHistorySlot(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, func(cfg *broker.Config) { cfg.Relay.Backfill = 1 }).Start()
		at := core.Client()
		brokertest.PublishNumbers(t, at, "s", 0, 50)
		through := relay.Client()
		live, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		var subs []*client.Subscription
		for range 10 {
			sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(5)})
			if err != nil {
				t.Fatal(err)
			}
			brokertest.ExpectNumbers(t, sub, 5, 2)
			subs = append(subs, sub)
		}
		for _, sub := range subs {
			_ = sub.Close()
		}
		testkit.Eventually(t, "only the live reader is left", func() bool { return countSubscribers(t, relay, "s") == 1 && countSubscribers(t, core, "s") == 1 })
		brokertest.PublishNumbers(t, at, "s", 50, 1)
		brokertest.ExpectNumbers(t, live, 50, 1)
	})
}

// A relay grants no more than its own token permits, and picks up a new token without a restart.
func TestRelayIsLimitedByItsOwnToken(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, _ := brokertest.StartCore(t)
		key, err := auth.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		set, err := auth.NewKeySet(key.Public())
		if err != nil {
			t.Fatal(err)
		}
		keys := filepath.Join(t.TempDir(), "other.jwks")
		if err := auth.WriteJWKS(vfs.OS, keys, set); err != nil {
			t.Fatal(err)
		}
		other := c.AddStandalone("other", func(cfg *broker.Config) { cfg.Auth.Keys[simcluster.Tenant] = keys }).Start() // trusts another key
		brokertest.CreateStream(t, other, admin.StreamSpec{Name: brokertest.Named("s")})
		mint := func(permissions ...string) string {
			token, err := auth.Mint(key, auth.Claims{
				Subject: "relay", Tenant: simcluster.Tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour), Permissions: permissions,
			})
			if err != nil {
				t.Fatal(err)
			}
			return token
		}
		file := filepath.Join(t.TempDir(), "narrow.token")
		write := func(token string) {
			if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(mint("stream.subscribe:stream:dev/default/s"))
		relay := c.AddRelay("relay", []*simcluster.Node{other}, func(cfg *broker.Config) {
			cfg.Relay.Upstream.TokenFile, cfg.Relay.Upstream.Tokens = "", map[string]string{simcluster.Tenant: file}
		}).Start()
		through := relay.Client()
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = through.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("0")})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeShardUnavailable || e.Retry == wire.RetryFatal {
			t.Errorf("a publish that the relay may not pass on: %v", err)
		}
		write(mint("stream.subscribe:stream:dev/default/*", "stream.publish:stream:dev/default/*"))
		other.Stop() // new connections read the current token file
		other.Start()
		testkit.Eventually(t, "the new token is used", func() bool {
			_, err := through.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("0")})
			return err == nil
		})
		brokertest.ExpectNumbers(t, sub, 0, 1)
	})
}

// If the upstream returns with fewer records, as after a restore, subscribers past its end get an error and the relay
// stops serving the lost records.
func TestRelayOfUpstreamThatHasLostRecords(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		brokertest.PublishNumbers(t, core.Client(), "s", 0, 5)
		core.Stop()
		backup := core.SnapshotVolume()
		core.Start()
		relay := c.AddRelay("relay", []*simcluster.Node{core}).Start()
		through := relay.Client()
		sub, err := through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
		if err != nil {
			t.Fatal(err)
		}
		brokertest.PublishNumbers(t, core.Client(), "s", 5, 5)
		brokertest.ExpectNumbers(t, sub, 0, 10)
		core.Stop()
		core.RestoreVolume(backup)
		core.Start()
		_, err = sub.Next(ctx)
		if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorInFuture || e.Requested != 10 || e.Available != 5 {
			t.Errorf("the reader who has more: %v", err)
		}
		if _, err := through.Publish(ctx, brokertest.StreamOf("s"), client.Message{Payload: []byte("other")}); err != nil {
			t.Fatal(err)
		}
		sub, err = through.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.At(4)})
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []string{"4", "other"} {
			if e, err := sub.Next(ctx); err != nil || e.Offset != uint64(4+i) || string(e.Payload) != want {
				t.Errorf("offset %d: %+v, %v", 4+i, e, err)
			}
		}
	})
}
