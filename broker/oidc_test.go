package broker

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/oidctest"
)

// The configuration is the example in the guide.
func TestOIDCFromConfigurationFile(t *testing.T) {
	t.Parallel()
	c, r, key := newTestCluster(t), &running{t: t}, oidctest.NewKey(t, "1", "ES256")
	idp := oidctest.Start(t, key)
	_, example, _ := strings.Cut(document(t, "guides/oidc.md"), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	example = strings.NewReplacer("https://login.example.com/realms/shop", idp.URL, "shop", devTenant, "orders", "s").Replace(example)
	file := filepath.Join(c.dir, "broker.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(example), 0o600))
	documented, err := ReadConfig(file)
	testkit.Must(t, err)
	documented.Auth.OIDC[0].CA = idp.CA
	var ahead atomic.Int64
	b := c.lone("b", func(cfg *Config) {
		cfg.Auth, cfg.Admin = documented.Auth, Admin{Listen: "127.0.0.1:0"}
		cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}).start()
	testkit.Eventually(t, "the issuer's keys", func() bool { return b.broker.keysCheck().Message == "" })
	idp.Down.Store(true)

	api := &admin.Client{BaseURL: "http://" + b.broker.AdminAddr().String(), Token: idp.Token(key, map[string]any{"groups": []string{"platform"}})}
	_, _, err = api.CreateStream(r.ctx(), admin.StreamSpec{Name: named("s")}, "1")
	testkit.Must(t, err)
	till := b.client(func(cfg *client.Config) { cfg.Token = idp.Token(key, map[string]any{"azp": "till"}) })
	r.publish(till, "s", 0, 1)
	if _, err := till.Subscribe(r.ctx(), streamOf("s"), client.SubscribeConfig{}); err == nil || !strings.Contains(err.Error(), "forbidden") {
		t.Errorf("subscribe without the permission: %v", err)
	}
	sub := r.subscribeFromStart(b.client(func(cfg *client.Config) { cfg.Token = api.Token }), client.SubscribeConfig{})
	r.expect(sub, 0, 1)

	ahead.Store(int64(2 * time.Hour))
	r.wantUnauthenticated(sub)
	if _, err := till.Publish(r.ctx(), streamOf("s"), client.Message{}); reasonOf(err) != wire.ReasonTokenExpired {
		t.Errorf("publish after expiry: %v", err)
	}
}
