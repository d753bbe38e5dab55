package broker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

// addKey trusts a second signing key. It returns a token of that key and a function that removes the first key.
func (c *testCluster) addKey(brokers ...*memberBroker) (token string, removeFirst func()) {
	first, err := auth.ParseJWKS(testkit.ReadFile(c.t, c.keys))
	testkit.Must(c.t, err)
	key, err := auth.GenerateKey(nil)
	testkit.Must(c.t, err)
	trust := func(keys ...auth.Key) {
		set, err := auth.NewKeySet(keys...)
		testkit.Must(c.t, err)
		testkit.Must(c.t, auth.WriteJWKS(vfs.OS, c.keys, set))
		for _, b := range brokers {
			testkit.Eventually(c.t, "reloaded keys", func() bool {
				set, err := b.broker.keys.KeySet(devTenant)
				return err == nil && len(set.Keys()) == len(keys)
			})
		}
	}
	trust(append(first.Keys(), key.Public())...)
	token, err = devToken(key, time.Now())
	testkit.Must(c.t, err)
	return token, func() { trust(key.Public()) }
}

func (r *running) subscribeFromStart(c *client.Client, cfg client.SubscribeConfig) *client.Subscription {
	r.t.Helper()
	cfg.Start = client.Earliest()
	sub, err := c.Subscribe(r.ctx(), streamOf("s"), cfg)
	testkit.Must(r.t, err)
	return sub
}

// wantUnauthenticated reads a subscription until it ends with that error code.
func (r *running) wantUnauthenticated(sub *client.Subscription) {
	r.t.Helper()
	var err error
	for err == nil {
		_, err = sub.Next(r.ctx())
	}
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeUnauthenticated {
		r.t.Fatalf("the subscription ended with %v", err)
	}
}

func TestRemovedKeyEndsAccessUnlessOptedOut(t *testing.T) {
	t.Parallel()
	ctx, c, strict, r := relayTest(t)
	lenient := c.lone("lenient", func(cfg *Config) { cfg.Auth.KeepExpiredSessions = true }).start()
	lenient.create(admin.StreamSpec{Name: named("s")})
	ended, kept := strict.client(), lenient.client()
	endedSub, keptSub := r.subscribeFromStart(ended, client.SubscribeConfig{}), r.subscribeFromStart(kept, client.SubscribeConfig{})
	r.publish(ended, "s", 0, 1)
	r.publish(kept, "s", 0, 1)
	_, removeFirst := c.addKey(strict, lenient)
	removeFirst()

	r.wantUnauthenticated(endedSub)
	_, err := ended.Publish(ctx, streamOf("s"), client.Message{})
	if reasonOf(err) != wire.ReasonKeyRemoved || errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrRetryable) {
		t.Errorf("publish: %v", err)
	}
	time.Sleep(1500 * time.Millisecond) // longer than the interval between credential checks
	r.publish(kept, "s", 1, 1)
	r.expect(keptSub, 0, 2)
}

func TestClientAndRelayRenewWithoutInterruption(t *testing.T) {
	t.Parallel()
	ctx, c, core, r := relayTest(t)
	relay := c.relay("relay", []*memberBroker{core}).start()
	file := relay.cfg.Relay.Upstream.TokenFile
	through := relay.client(func(cfg *client.Config) { cfg.TokenFile = file })
	sub := r.subscribeFromStart(through, client.SubscribeConfig{NoReconnect: true})
	unacked, err := through.NewPublisher(streamOf("s"), client.PublisherConfig{Unacked: true})
	testkit.Must(t, err)
	roundTrip := func(offset int) {
		r.publish(through, "s", offset, 1)
		_, err := unacked.Publish(ctx, client.Message{Payload: fmt.Append(nil, offset+1)})
		testkit.Must(t, err)
		r.expect(sub, offset, 2)
	}
	roundTrip(0)
	count := func(b *memberBroker, name string) float64 {
		n, err := gathered(b, name)
		testkit.Must(t, err)
		return n
	}
	token, removeFirst := c.addKey(core, relay)
	// A client that does not renew shows when each broker has acted on the removal.
	stale, checks := map[*memberBroker]*client.Subscription{}, map[*memberBroker]float64{}
	for _, b := range []*memberBroker{relay, core} {
		stale[b] = r.subscribeFromStart(b.client(), client.SubscribeConfig{})
		checks[b] = count(b, "felix_auth_total")
	}
	testkit.Must(t, vfs.WriteFileAtomic(vfs.OS, file, []byte(token), 0o600))
	time.Sleep(2 * time.Second) // longer than the interval at which clients read the file
	for b, before := range checks {
		testkit.Eventually(t, "the new token", func() bool { return count(b, "felix_auth_total") > before })
	}
	removeFirst()
	for _, sub := range stale {
		r.wantUnauthenticated(sub)
	}
	roundTrip(2)
	for b := range stale {
		if n := count(b, "felix_credentials_ended_total"); n != 1 {
			t.Errorf("%s ended %v streams, want only the stale subscription", b.node, n)
		}
	}
}

// A token source cannot foresee a key's removal, so the client fetches a token after the broker has ended its streams.
func TestClientRecoversFromEndedCredentials(t *testing.T) {
	t.Parallel()
	ctx, c, core, r := relayTest(t)
	var token atomic.Value
	token.Store(c.token)
	dial := func() *client.Client {
		return core.client(func(cfg *client.Config) {
			cfg.TokenSource = func(context.Context) (string, error) { return fmt.Sprint(token.Load()), nil }
		})
	}
	var senders []func(payload []byte) error
	for _, cfg := range []client.PublisherConfig{{Idempotent: true}, {Idempotent: true}, {AtLeastOnce: true}} {
		p, err := dial().NewPublisher(streamOf("s"), cfg)
		testkit.Must(t, err)
		senders = append(senders, func(payload []byte) error {
			_, err := p.Publish(ctx, client.Message{Payload: payload})
			return errors.Join(err, p.Flush(ctx))
		})
	}
	forwarder, err := dial().NewForwarder(streamOf("s"))
	testkit.Must(t, err)
	senders = append(senders, func(payload []byte) error {
		done := make(chan error, 1)
		forwarder.Send(&client.Forward{Records: wire.RecordsOf(payload), Done: func(_ uint64, err error) { done <- err }})
		return <-done
	})
	for i, send := range senders[1:] { // the first keeps its connection's spare stream unused
		testkit.Must(t, send(fmt.Append(nil, i)))
	}
	plain, idle := dial(), dial()
	r.publish(plain, "s", 3, 1)
	sub, stale := r.subscribeFromStart(dial(), client.SubscribeConfig{}), r.subscribeFromStart(core.client(), client.SubscribeConfig{})
	renewed, removeFirst := c.addKey(core)
	token.Store(renewed)
	removeFirst()
	r.wantUnauthenticated(stale)

	for i, send := range senders {
		testkit.Must(t, send(fmt.Append(nil, 4+i)))
	}
	if _, err := plain.Publish(ctx, streamOf("s"), client.Message{Payload: []byte("8")}); err != nil {
		if !errors.Is(err, client.ErrRetryable) {
			t.Fatal(err)
		}
		r.publish(plain, "s", 8, 1)
	}
	r.expect(sub, 0, 9)
	r.read(idle, "s", client.Earliest(), 0, 9)
}

func TestClientAndRelayPresentCertificates(t *testing.T) {
	t.Parallel()
	c, r, ca := newTestCluster(t), &running{t: t}, testkit.NewCA(t, "clients")
	caFile, certFile, keyFile := filepath.Join(c.dir, "clients.crt"), filepath.Join(c.dir, "client.crt"), filepath.Join(c.dir, "client.key")
	testkit.WriteCAs(t, caFile, ca)
	cert, key := testkit.EncodePEM(t, ca.Client())
	testkit.Must(t, errors.Join(os.WriteFile(certFile, cert, 0o600), os.WriteFile(keyFile, key, 0o600)))
	core := c.lone("core", func(cfg *Config) { cfg.TLS.ClientCAFile = caFile }).start()
	core.create(admin.StreamSpec{Name: named("s")})
	if without, err := client.Dial(r.ctx(), client.Config{Addrs: []string{core.cfg.Listen}, Tenant: devTenant, Token: c.token, CAFile: c.served.CA}); err == nil {
		t.Error("connected without a certificate", without.Close())
	}
	r.publish(core.client(func(cfg *client.Config) { cfg.CertFile, cfg.KeyFile = certFile, keyFile }), "s", 0, 1)
	relay := c.relay("relay", []*memberBroker{core}, func(cfg *Config) {
		cfg.Relay.Upstream.CertFile, cfg.Relay.Upstream.KeyFile = certFile, keyFile
	}).start()
	r.read(relay.client(), "s", client.Earliest(), 0, 1)
}
