package clients

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// testTokens is a client's token file.
type testTokens struct{ token, file string }

func (s *testTokens) asFile(t *testing.T) func(*client.Config) {
	s.file = filepath.Join(t.TempDir(), "token")
	s.set(t, s.token)
	return func(cfg *client.Config) { cfg.TokenFile = s.file }
}

func (s *testTokens) set(t *testing.T, token string) {
	s.token = token
	testkit.Must(t, vfs.WriteFileAtomic(vfs.OS, s.file, []byte(token), 0o600))
}

func authentications(t *testing.T, n *simcluster.Node) float64 {
	t.Helper()
	count, err := gathered(n, "felix_auth_total")
	testkit.Must(t, err)
	return count
}

func TestRevokedStaticTokenFailsWithoutRetries(t *testing.T) {
	simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
		c, s := f.clientOf(n, f.tokenOf("ann")), brokertest.StreamOf("s")
		sub := subscribeFromStart(t, c, client.SubscribeConfig{ResumeTimeout: client.ResumeForever})
		paths := accessPaths{}
		for name, run := range map[string]func(context.Context) error{
			"Next": func(ctx context.Context) error { _, err := sub.Next(ctx); return err },
			"Consume": func(ctx context.Context) error {
				return c.Consume(ctx, s, "g", client.ConsumeConfig{}, func(context.Context, client.Delivery) error { return nil })
			},
			"Watch": func(ctx context.Context) error {
				return c.Cache("default", "c").Watch(ctx, client.WatchConfig{}, func(client.CacheEvent) error { return nil })
			},
		} {
			paths[name] = running(t, func(ctx context.Context) { succeeded(t, name, run(ctx)) })
		}
		time.Sleep(time.Second)
		f.revoke(n, admin.RevokeRequest{})
		time.Sleep(revocationTarget)
		paths.want(t, "after the revocation", false)
		before := authentications(t, n)
		time.Sleep(time.Minute)
		if got := authentications(t, n) - before; got > 1 { // an open client refreshes its list of brokers about once a minute
			t.Errorf("authentications in the next minute: got %v, want at most 1", got)
		}
	})
}

func TestClientRecoversAfterRevocation(t *testing.T) {
	testkit.Long(t)
	for _, kind := range []string{"source", "file"} {
		t.Run(kind, func(t *testing.T) {
			simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
				var calls atomic.Int64
				file := &testTokens{token: f.tokenOf("ann")}
				fromFile := file.asFile(t)
				c := f.clientOf(n, "", func(cfg *client.Config) {
					if cfg.PublishTimeout = 2 * time.Minute; kind == "file" {
						fromFile(cfg)
						return
					}
					cfg.TokenSource = func(context.Context) (string, error) { calls.Add(1); return f.tokenOf("ann"), nil }
				})
				ctx, s := t.Context(), brokertest.StreamOf("s")
				var subscribers sync.WaitGroup
				for range 5 {
					sub := subscribeFromStart(t, c, client.SubscribeConfig{ResumeTimeout: 2 * time.Minute})
					subscribers.Go(func() {
						if e, err := sub.Next(ctx); err != nil || string(e.Payload) != "0" {
							t.Errorf("next record: got %q, %v; want 0", e.Payload, err)
						}
					})
				}
				consumed := make(chan struct{}, 1)
				running(t, func(ctx context.Context) {
					_ = c.Consume(ctx, s, "g", client.ConsumeConfig{}, func(context.Context, client.Delivery) error { consumed <- struct{}{}; return nil })
				})
				p, err := c.NewPublisher(s, client.PublisherConfig{Idempotent: true})
				testkit.Must(t, err)
				time.Sleep(time.Second)
				f.revoke(n, admin.RevokeRequest{})
				time.Sleep(revocationTarget)
				before := authentications(t, n)
				pending, err := p.Publish(ctx, client.Message{Payload: []byte("0")})
				testkit.Must(t, err)
				time.Sleep(time.Minute)
				if got := authentications(t, n) - before; calls.Load() > 65 || got > 1000 {
					t.Errorf("got %d calls of the source and %v authentications in a minute, want at most 65 and 1000", calls.Load(), got)
				}
				file.set(t, f.tokenOf("ann"))
				_, err = pending.Wait(ctx)
				testkit.Must(t, err)
				subscribers.Wait()
				time.Sleep(time.Minute)
				equal(t, "consumed records", len(consumed), 1)
				brokertest.WantEnd(t, c, s, 0, 1)
			})
		})
	}
}

func TestPublishersReportTheirOutcomesAtRevocation(t *testing.T) {
	for name, cfg := range map[string]client.PublisherConfig{"plain": {}, "idempotent": {Idempotent: true}, "at least once": {AtLeastOnce: true}} {
		t.Run(name, func(t *testing.T) {
			simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
				p, err := f.clientOf(n, f.tokenOf("ann")).NewPublisher(brokertest.StreamOf("s"), cfg)
				testkit.Must(t, err)
				var outcomes []func() error
				for i := range 300 {
					if time.Sleep(10 * time.Millisecond); i == 50 {
						f.revoke(n, admin.RevokeRequest{})
					}
					pending, err := p.Publish(t.Context(), client.Message{Payload: fmt.Append(nil, i)})
					outcomes = append(outcomes, func() error {
						if err == nil {
							_, err = pending.Wait(t.Context())
						}
						return err
					})
				}
				acknowledged := 0
				for i, outcome := range outcomes {
					switch err := outcome(); {
					case cfg.Idempotent && i == acknowledged && errors.Is(err, client.ErrOutcomeUnknown) && errors.Is(err, client.ErrUnauthenticated):
						// As at a token's expiry, the batch in flight has an unknown outcome.
					case succeeded(t, fmt.Sprint("publish ", i), err):
						acknowledged++
					}
				}
				if acknowledged < 50 || acknowledged > 250 {
					t.Errorf("acknowledged publishes: got %d, want 50 to 250", acknowledged)
				}
				owner := n.Client()
				brokertest.ReadNumbers(t, owner, "s", client.Earliest(), 0, acknowledged)
				brokertest.WantEnd(t, owner, brokertest.StreamOf("s"), 0, uint64(acknowledged))
			})
		})
	}
}

// The record arrives before the periodic check has ended the poll, so the poll claims it.
func TestWithheldPollReleasesItsRecords(t *testing.T) {
	simulateRevocation(t, func(t *testing.T, f *revokedFixture, n *simcluster.Node) {
		s, owner, polled := brokertest.StreamOf("s"), n.Client(), make(chan error, 1)
		group := f.clientOf(n, f.tokenOf("ann")).Group(s, "g")
		go func() {
			_, err := group.Poll(t.Context(), 0, client.PollOptions{Wait: wire.MaxWait, Visibility: time.Hour})
			polled <- err
		}()
		time.Sleep(revocationTarget)
		f.revoke(n, admin.RevokeRequest{})
		brokertest.PublishNumbers(t, owner, "s", 0, 1)
		if err := <-polled; !errors.Is(err, client.ErrUnauthenticated) {
			t.Errorf("poll: got %v, want ErrUnauthenticated", err)
		}
		equal(t, "attempts", brokertest.PollFor(t, owner.Group(s, "g"), 0)[0].Attempts, 1)
	})
}
