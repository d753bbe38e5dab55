package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/broker/vfs/faultfs"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const annSession = "laptop"

// relayTree is a simulated upstream with the stream s. Its relays accept the tokens of the user ann, which are signed
// with a key of their own.
type relayTree struct {
	*simcluster.Cluster

	t         *testing.T
	core      *simcluster.Node
	keys, ann string
}

func newRelayTree(t *testing.T, c *simcluster.Cluster, core *simcluster.Node) *relayTree {
	t.Helper()
	key, err := auth.GenerateKey(nil)
	testkit.Must(t, err)
	r := &relayTree{Cluster: c, t: t, core: core, keys: filepath.Join(t.TempDir(), "relay.jwks")}
	upstreamKeys, err := os.ReadFile(core.Config.Auth.Keys[simcluster.Tenant])
	testkit.Must(t, err)
	trusted, err := auth.ParseJWKS(upstreamKeys)
	testkit.Must(t, err)
	set, err := auth.NewKeySet(append(trusted.Keys(), key.Public())...)
	testkit.Must(t, err)
	testkit.Must(t, auth.WriteJWKS(vfs.OS, r.keys, set))
	r.ann, err = auth.Mint(key, auth.Claims{
		Subject: "ann", Session: annSession, Tenant: simcluster.Tenant, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
		Permissions: []string{"stream.subscribe:stream:dev/default/s"},
	})
	testkit.Must(t, err)
	return r
}

func startRelayTree(t *testing.T) *relayTree {
	t.Helper()
	_, c, core := brokertest.StartCore(t)
	return newRelayTree(t, c, core)
}

// relay starts a relay. If there are permissions, its upstream token has only those.
func (r *relayTree) relay(name string, upstream *simcluster.Node, permissions ...string) *simcluster.Node {
	return r.AddRelay(name, []*simcluster.Node{upstream}, func(cfg *broker.Config) {
		cfg.Auth.Keys[simcluster.Tenant] = r.keys
		if permissions != nil {
			cfg.Relay.Upstream.TokenFile = filepath.Join(r.t.TempDir(), "token")
			testkit.Must(r.t, os.WriteFile(cfg.Relay.Upstream.TokenFile, []byte(r.Mint(permissions...)), 0o600))
		}
	}).Start()
}

func (r *relayTree) subscribe(at *simcluster.Node, stream string) (*client.Subscription, error) {
	cfg := r.ClientConfig(at)
	cfg.Token = r.ann
	c, err := client.Dial(brokertest.Bounded(r.t), cfg)
	if err != nil {
		return nil, err
	}
	r.t.Cleanup(func() { _ = c.Close() })
	return c.Subscribe(brokertest.Bounded(r.t), brokertest.StreamOf(stream), client.SubscribeConfig{})
}

func (r *relayTree) mustSubscribe(at *simcluster.Node) *client.Subscription {
	r.t.Helper()
	sub, err := r.subscribe(at, "s")
	if err != nil {
		r.t.Fatalf("subscribe at %s: %v", at.Name, err)
	}
	return sub
}

func (r *relayTree) wantRejected(at *simcluster.Node, want wire.Code) {
	r.t.Helper()
	if _, err := r.subscribe(at, "s"); errorCodeOf(err) != want {
		r.t.Errorf("subscribe at %s: got %v, want %v", at.Name, err, want)
	}
}

func errorCodeOf(err error) wire.Code {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code
	}
	return 0
}

// revoke revokes a subject, checks the names of the unconfirmed brokers and relays, and returns the simulated time taken.
func (r *relayTree) revoke(subject string, unconfirmed ...string) time.Duration {
	r.t.Helper()
	began := time.Now()
	result, err := r.core.Admin().Revoke(brokertest.Bounded(r.t), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: subject})
	var names []string
	for _, u := range result.Unconfirmed {
		node, _, _ := strings.Cut(u.Name, ".") // a relay's id has a random suffix
		names = append(names, node)
	}
	if err != nil || !slices.Equal(names, unconfirmed) {
		r.t.Errorf("revoke %s: got %+v and error %v, want %q to be unconfirmed", subject, result.Unconfirmed, err, unconfirmed)
	}
	return time.Since(began)
}

// wantEnded fails the test unless a subscription ends as revoked within 5 s.
func (r *relayTree) wantEnded(sub *client.Subscription, since time.Time) {
	r.t.Helper()
	ctx, cancel := context.WithDeadline(r.t.Context(), since.Add(5*time.Second))
	defer cancel()
	if _, err := sub.Next(ctx); errorCodeOf(err) != wire.CodeRevoked {
		r.t.Errorf("subscription after the revocation: got %v, want revoked", err)
	}
}

func (r *relayTree) wantReadyWith(at *simcluster.Node, text string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, at.Admin().BaseURL+"/readyz", http.NoBody)
	testkit.Must(r.t, err)
	resp, err := r.HTTP().Do(req)
	testkit.Must(r.t, err)
	defer func() { _ = resp.Body.Close() }()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK || !strings.Contains(string(body), text) {
		r.t.Errorf("readiness of %s: got %d %s and error %v, want 200 with %q", at.Name, resp.StatusCode, body, err, text)
	}
}

func TestRevocationAndLiftReachAChainOfRelays(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		near := r.relay("near", r.core, "stream.subscribe:stream:dev/*/*") // as in the manual
		mid := r.relay("mid", near)
		far := r.relay("far", mid)
		subs := []*client.Subscription{r.mustSubscribe(far), r.mustSubscribe(mid), r.mustSubscribe(near)}
		began := time.Now()
		if took := r.revoke("ann"); took > time.Second {
			t.Errorf("the confirmation took %v, want it not to wait for a poll to expire", took)
		}
		r.wantRejected(far, wire.CodeRevoked)
		for _, sub := range subs {
			r.wantEnded(sub, began)
		}
		if result, err := r.core.Admin().LiftRevocation(t.Context(), simcluster.Tenant, "ann"); err != nil || len(result.Unconfirmed) > 0 {
			t.Errorf("lift: got %+v and error %v", result.Unconfirmed, err)
		}
		r.mustSubscribe(far)
	})
}

func TestRestartedRelayWaitsForItsFirstRevocationList(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		var many []admin.Revocation // several pages, of which ann is on the last
		for i := range 500 {
			many = append(many, admin.Revocation{Tenant: simcluster.Tenant, Subject: fmt.Sprintf("%0512d", i), Cutoff: time.Now(), RevokedAt: time.Now()})
		}
		testkit.Must(t, r.core.Admin().MergeRevocations(t.Context(), many))
		r.revoke("ann")
		r.Net.Cut("core", "near")
		near := r.relay("near", r.core)
		far := r.relay("far", near)
		for _, at := range []*simcluster.Node{near, far} {
			cfg := r.ClientConfig(at)
			cfg.Token = r.ann
			if _, err := client.Dial(t.Context(), cfg); reasonOf(err) != wire.ReasonUpstreamUnavailable || !errors.Is(err, client.ErrRetryable) {
				t.Errorf("dial %s without a list: got %v, want a retryable upstream_unavailable", at.Name, err)
			}
			r.wantReadyWith(at, "tokens are not accepted")
		}
		user := near.Admin()
		user.Token = r.Mint("tenant.manage:cluster", "stream.manage:stream:dev/*")
		if _, err := user.ClusterStatus(t.Context()); err != nil {
			t.Errorf("status without a list: %v", err)
		}
		_, err := user.Stream(t.Context(), brokertest.Named("s"))
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Retry == admin.RetryFatal {
			t.Errorf("admin request without a list: got %v, want a retryable error", err)
		}
		r.Net.HealAll()
		time.Sleep(5 * time.Second) // a dial in progress times out
		r.wantRejected(far, wire.CodeRevoked)
		r.wantRejected(near, wire.CodeRevoked)
	})
}

func TestRelayWithARejectedTokenReportsItAndBacksOff(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		rejected, replace := upstreamToken(t, r.ann) // upstream does not trust its key
		relay := r.AddRelay("relay", []*simcluster.Node{r.core}, rejected).Start()
		cfg, began := r.ClientConfig(relay), time.Now()
		_, err := client.Dial(t.Context(), cfg)
		if took := time.Since(began); reasonOf(err) != wire.ReasonUpstreamForbidden || !errors.Is(err, client.ErrRetryable) || took > time.Second {
			t.Errorf("dial: got %v after %v, want a retryable upstream_forbidden at once", err, took)
		}
		r.wantReadyWith(relay, "rejected the relay's own token")
		time.Sleep(5 * time.Second)
		before := r.Net.Writes("relay")
		time.Sleep(time.Minute)
		if writes := r.Net.Writes("relay") - before; writes > 100 {
			t.Errorf("an unused relay made %d writes in a minute, want at most 100", writes)
		}
		replace(r.Mint("stream.subscribe:stream:dev/*/*"))
		_, _ = client.Dial(t.Context(), cfg) // fails with the last error, and makes the relay try again
		time.Sleep(time.Second)
		relay.Client()
	})
}

func TestRelayLeavesAnUpstreamRelayWhoseListIsStale(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		cut, healthy := r.relay("cut", r.core), r.relay("healthy", r.core)
		far := r.AddRelay("far", []*simcluster.Node{cut, healthy}, func(cfg *broker.Config) { cfg.Auth.Keys[simcluster.Tenant] = r.keys }).Start()
		sub := r.mustSubscribe(far)
		r.Net.Cut("core", "cut")
		time.Sleep(6 * time.Second)
		began := time.Now()
		_, err := r.core.Admin().Revoke(brokertest.Bounded(t), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: "ann"})
		testkit.Must(t, err)
		r.wantEnded(sub, began)
	})
}

// The first list can come from an isolated upstream, so that an upstream without a leader does not stop its relays.
func TestStartedRelayLeavesAnIsolatedUpstream(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		cut, healthy := r.relay("cut", r.core), r.relay("healthy", r.core)
		r.mustSubscribe(cut)
		r.Net.Cut("core", "cut")
		r.revoke("ann", "cut")
		far := r.AddRelay("far", []*simcluster.Node{cut, healthy}, func(cfg *broker.Config) { cfg.Auth.Keys[simcluster.Tenant] = r.keys }).Start()
		began := time.Now()
		if sub, err := r.subscribe(far, "s"); err == nil {
			r.wantEnded(sub, began)
		}
		r.wantRejected(far, wire.CodeRevoked)
	})
}

func TestUnconfirmedRelaysOfOneHostHaveTheirOwnNames(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		narrow, _ := upstreamToken(t, r.Mint("stream.subscribe:stream:dev/default/*"))
		for _, name := range []string{"one", "two"} {
			r.AddRelay(name, []*simcluster.Node{r.core}, narrow, func(cfg *broker.Config) { cfg.NodeID = "host" }).Start().Client()
		}
		got, err := r.core.Admin().Revoke(brokertest.Bounded(t), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: "ann"})
		if u := got.Unconfirmed; err != nil || len(u) != 2 || u[0].Name == u[1].Name {
			t.Errorf("revoke: got %+v and error %v, want two different names", u, err)
		}
	})
}

func TestRelayWithAnExpiredTokenIsNamedWithTheCause(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		expiring, _ := upstreamToken(t, r.MintFor(time.Second, "stream.subscribe:stream:dev/*/*"))
		r.AddRelay("relay", []*simcluster.Node{r.core}, expiring).Start().Client()
		time.Sleep(time.Minute)                                                   // the tolerance for clock skew
		for _, wait := range []time.Duration{4 * time.Second, 10 * time.Second} { // before and after the relay has lapsed
			time.Sleep(wait)
			got, err := r.core.Admin().Revoke(brokertest.Bounded(t), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: "ann"})
			if u, want := got.Unconfirmed, "valid upstream token"; err != nil || len(u) != 1 || !strings.Contains(u[0].Reason, want) {
				t.Errorf("revoke after %v: got %+v and error %v, want one relay that needs a %s", wait, u, err, want)
			}
		}
	})
}

func TestPartitionedRelayKeepsItsRevocations(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		near := r.relay("near", r.core)
		far := r.relay("far", near)
		r.mustSubscribe(far)
		r.revoke("ann")
		r.Net.Cut("near", "far")
		r.revoke("bob", "far")
		time.Sleep(10 * time.Second)
		r.wantRejected(far, wire.CodeRevoked)
		for at, stale := range map[*simcluster.Node]bool{r.core: false, near: false, far: true} {
			if age, err := gathered(at, "felix_revocation_list_age_seconds"); err != nil || (age >= 10) != stale {
				t.Errorf("age at %s: got %v and error %v, want stale to be %v", at.Name, age, err, stale)
			}
		}
	})
}

func TestRelayIsNotReadmittedByAnOlderUpstreamList(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		r.core.Stop()
		before := r.core.SnapshotVolume()
		r.core.Start()
		relay := r.relay("relay", r.core)
		r.mustSubscribe(relay)
		r.revoke("ann")
		r.core.Stop()
		r.core.RestoreVolume(before)
		r.core.Start()
		time.Sleep(5 * time.Second)
		r.revoke("bob")
		r.wantRejected(relay, wire.CodeRevoked)
	})
}

func TestUnpermittedRelayWorksAndIsNamed(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		near := r.relay("near", r.core)
		narrow := r.relay("narrow", near, "stream.subscribe:stream:dev/default/*")
		below := r.relay("below", narrow)
		sub := r.mustSubscribe(below)
		if took := r.revoke("ann", "narrow"); took > time.Second {
			t.Errorf("the result took %v, want no wait for a relay that cannot confirm", took)
		}
		brokertest.PublishNumbers(t, r.core.Client(), "s", 0, 1)
		brokertest.ExpectNumbers(t, sub, 0, 1)
		r.wantReadyWith(narrow, "every stream of the tenant")
		r.wantReadyWith(below, "an upstream relay does not receive the list")
		if st, err := narrow.Admin().ClusterStatus(t.Context()); err != nil || len(st.Brokers[0].Because) > 0 {
			t.Errorf("status: got %+v and error %v, want no upstream trouble", st, err)
		}
	})
}

// The test is not parallel, because it removes the handler from every broker of the process, as in an older release.
func TestRelayOfUpstreamWithoutRevocationFetch(t *testing.T) {
	const request = "revocation_fetch"
	handler := service.Handlers[request]
	delete(service.Handlers, request)
	defer func() { service.Handlers[request] = handler }()
	testkit.Simulate(t, func(t *testing.T) {
		r := startRelayTree(t)
		relay := r.relay("relay", r.core)
		r.mustSubscribe(relay)
		r.wantReadyWith(relay, "new revocations do not apply")
		r.revoke("ann", "relay") // the broker sees only the requests of a released relay
	})
}

func TestRelayLeavesABrokerWhoseDiskHangs(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		r := newRelayTree(t, c, c.Node("a"))
		brokertest.CreateStream(t, r.core, admin.StreamSpec{Name: brokertest.Named("s")})
		relay := r.relay("relay", c.Node("z"))
		relay.Client()
		_, release := c.Node("z").Disk().Hold(faultfs.OpDatasync, nil)
		defer release()
		for _, subject := range []string{"bob", "ann"} { // the first change blocks the broker
			_, err := r.core.Admin().Revoke(brokertest.Bounded(t), admin.RevokeRequest{Tenant: simcluster.Tenant, Subject: subject})
			testkit.Must(t, err)
			time.Sleep(5 * time.Second)
		}
		r.wantRejected(relay, wire.CodeRevoked)
	})
}

func TestRelayOfAClusterConfirmsThroughOneBroker(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.StartCluster(t)
		r := newRelayTree(t, c, c.Node("a"))
		brokertest.CreateStream(t, r.core, admin.StreamSpec{Name: brokertest.Named("s"), Shards: 3})
		relay := r.relay("relay", c.Node("z"))
		r.mustSubscribe(relay)
		for shard := range uint32(3) { // forwarded requests reach the other brokers
			_, err := relay.Client().Request(t.Context(), &wire.ShardBounds{StreamRef: wire.StreamRef{TenantID: "dev", Namespace: "default", Stream: "s"}, Shard: shard}, nil)
			testkit.Must(t, err)
		}
		if took := r.revoke("bob"); took > time.Second {
			t.Errorf("the confirmation took %v, want no wait at the brokers that the relay does not poll", took)
		}
		c.Net.Cut("z", "a")
		c.Net.Cut("z", "b")
		time.Sleep(5 * time.Second)
		if age, err := gathered(c.Node("z"), "felix_revocation_list_age_seconds"); err != nil || age < 3 {
			t.Errorf("age at the isolated broker: got %v and error %v, want at least 3", age, err)
		}
		r.revoke("ann", "z") // the relay has moved its poll to another broker
		r.wantRejected(relay, wire.CodeRevoked)
	})
}
