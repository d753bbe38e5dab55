package clients

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/auth"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// revocationTarget is the time within which a revocation must end access.
const revocationTarget = 2 * time.Second

// revokedFixture is a deployment with every listener, the streams s and quiet, and the cache c. It mints tokens for any subject.
type revokedFixture struct {
	*kafkaFixture

	key auth.SigningKey
}

func newRevokedFixture(t *testing.T) *revokedFixture {
	t.Helper()
	key, err := auth.GenerateKey(nil)
	testkit.Must(t, err)
	return &revokedFixture{&kafkaFixture{Cluster: brokertest.NewCluster(t), t: t}, key}
}

// configure enables the listeners, and trusts the fixture's key for the usual tenant and for the tenant "other".
func (f *revokedFixture) configure(cfg *broker.Config) {
	withKafka(cfg)
	brokertest.WithHTTP(cfg)
	usual, err := auth.ParseJWKS(testkit.ReadFile(f.t, cfg.Auth.Keys[simcluster.Tenant]))
	testkit.Must(f.t, err)
	keys, err := auth.NewKeySet(append(usual.Keys(), f.key.Public())...)
	testkit.Must(f.t, err)
	file := filepath.Join(f.t.TempDir(), "keys.jwks")
	testkit.Must(f.t, auth.WriteJWKS(vfs.OS, file, keys))
	cfg.Auth.Keys = map[string]string{simcluster.Tenant: file, "other": file}
}

// simulateRevocation runs test against a standalone broker.
func simulateRevocation(t *testing.T, test func(*testing.T, *revokedFixture, *simcluster.Node), change ...func(*broker.Config)) {
	t.Helper()
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		f := newRevokedFixture(t)
		n := f.AddStandalone("n1", slices.Concat(change, []func(*broker.Config){f.configure})...).Start()
		f.create(n, admin.StreamSpec{})
		test(t, f, n)
	})
}

func (f *revokedFixture) create(n *simcluster.Node, spec admin.StreamSpec) {
	f.t.Helper()
	spec.Name = brokertest.Named("s")
	brokertest.CreateStream(f.t, n, spec)
	brokertest.CreateStream(f.t, n, admin.StreamSpec{Name: brokertest.Named("quiet"), Durability: spec.Durability})
	brokertest.CreateStream(f.t, n, brokertest.CacheSpec("c", spec.Durability, 1))
}

// mint returns a one-hour token with all permissions in a tenant. Overrides replace claims, and nil removes one.
func (f *revokedFixture) mint(tenant, subject string, overrides jwt.MapClaims) string {
	f.t.Helper()
	streams, caches := ":stream:"+tenant+"/*", ":cache:"+tenant+"/*"
	claims := jwt.MapClaims{
		"iss": auth.Issuer, "aud": auth.AudienceBroker, "tid": tenant, "sub": subject, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		"perms": []string{"stream.publish" + streams, "stream.subscribe" + streams, "stream.manage" + streams, "cache.read" + caches, "cache.write" + caches, "cache.manage" + caches},
	}
	for name, value := range overrides {
		if claims[name] = value; value == nil {
			delete(claims, name)
		}
	}
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims)
	token.Header["kid"] = f.key.ID
	signed, err := token.SignedString(f.key.Private)
	testkit.Must(f.t, err)
	return signed
}

func (f *revokedFixture) tokenOf(subject string) string {
	return f.mint(simcluster.Tenant, subject, nil)
}

// revoke revokes the subject ann, and requires that every broker confirms it.
func (f *revokedFixture) revoke(at *simcluster.Node, req admin.RevokeRequest) {
	f.t.Helper()
	req.Tenant, req.Subject = simcluster.Tenant, "ann"
	if result, err := at.Admin().Revoke(f.t.Context(), req); err != nil || len(result.Unconfirmed) > 0 {
		f.t.Fatalf("revoke: got %+v, %v; want no unconfirmed broker", result, err)
	}
}

func (f *revokedFixture) clientOf(n *simcluster.Node, token string, change ...func(*client.Config)) *client.Client {
	return n.Client(append([]func(*client.Config){func(cfg *client.Config) { cfg.Token = token }}, change...)...)
}

// openResponse is a response whose body is closed when the test ends.
type openResponse struct{ *http.Response }

func (f *revokedFixture) send(method, url, token string, body io.Reader) openResponse {
	f.t.Helper()
	return sendWithToken(f.t, f.HTTP(), method, url, token, body)
}

func sendWithToken(t *testing.T, via *http.Client, method, url, token string, body io.Reader) openResponse {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, body)
	testkit.Must(t, err)
	r.Header.Set("Authorization", "Bearer "+token)
	response, err := via.Do(r)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	return openResponse{response}
}

// admitted reports whether a request succeeded. The only failure that it allows is a revocation.
func admitted(t *testing.T, response openResponse) bool {
	t.Helper()
	if response.StatusCode == http.StatusOK {
		return true
	}
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusUnauthorized || !strings.Contains(string(text), `"reason":"revoked"`) {
		t.Errorf("%s %s: got %s %s, want 200, or 401 with the reason revoked", response.Request.Method, response.Request.URL, response.Status, text)
	}
	return false
}

// running starts work in the background, and returns a function that reports whether the work has not ended yet.
func running(t *testing.T, work func(context.Context)) func() bool {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		work(t.Context())
	}()
	return func() bool {
		select {
		case <-ended:
			return false
		default:
			return true
		}
	}
}

func reading(t *testing.T, r io.Reader) func() bool {
	return running(t, func(context.Context) { _, _ = io.Copy(io.Discard, r) })
}
