package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/oidctest"
	"felix.dev/felix/internal/testkit/simcluster"
)

const publishAnn = "stream.publish:key:dev/default/demo/ann"

func keyedMessage(key, id string) client.Message { return client.Message{Key: []byte(key), ID: id} }

func wantStoredKeys(t *testing.T, c *client.Client, want string) {
	t.Helper()
	events, _, err := c.Read(t.Context(), brokertest.StreamOf("demo"), client.ReadConfig{})
	testkit.Must(t, err)
	var keys []string
	for _, e := range events {
		keys = append(keys, string(e.Metadata.Key))
	}
	if got := strings.Join(keys, " "); got != want {
		t.Errorf("stored keys: %q, want %q", got, want)
	}
}

func TestKeyGrantPublishesOnlyItsKeysThroughEveryBroker(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3)
		ctx, demo, owner := t.Context(), brokertest.StreamOf("demo"), c.Node("n1").Client()
		_, _, err := c.Node("n1").Admin().CreateStream(ctx, admin.StreamSpec{Name: brokertest.Named("demo")}, "")
		testkit.Must(t, err)
		c.AddRelay("relay", c.Nodes()).Start()
		for _, n := range c.Nodes() {
			ann := n.Client(func(cfg *client.Config) { cfg.Token = c.Mint(publishAnn) })
			for _, key := range []string{"", "bob", "anna"} {
				if _, err := ann.Publish(ctx, demo, keyedMessage(key, "")); !isForbidden(err) {
					t.Errorf("key %q: got %v, want forbidden", key, err)
				}
			}
			_, err := ann.Publish(ctx, demo, keyedMessage("ann", ""))
			testkit.Must(t, err)
			_, err = ann.Publish(ctx, demo, keyedMessage("ann", "repeated"))
			testkit.Must(t, err)
		}
		wantStoredKeys(t, owner, "ann ann ann ann ann")
	})
}

func TestKeyGrantMessageIDCannotSuppressAnotherKey(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	dial := func(permissions ...string) *client.Client {
		return dialWithToken(t, n.broker.Addr().String(), n.broker.CAFile(), n.tokenWith(permissions...))
	}
	ann, rooms, owner := dial(publishAnn), dial("stream.publish:key:dev/default/demo/room/*"), dial(publishAnn, "stream.publish:*")
	for range 2 {
		for _, p := range []struct {
			c   *client.Client
			key string
		}{{ann, "ann"}, {rooms, "room/1"}, {rooms, "room/2"}, {owner, "bob"}} {
			_, err := p.c.Publish(n.ctx(), brokertest.StreamOf("demo"), keyedMessage(p.key, "1"))
			testkit.Must(t, err)
		}
	}
	wantStoredKeys(t, n.dial(), "ann room/1 room/2 bob")
}

func TestKeyGrantAllowsNoOtherRequest(t *testing.T) {
	t.Parallel()
	n := startNode(t, withPlainHTTP)
	token := n.tokenWith(publishAnn)
	c := dialWithToken(t, n.broker.Addr().String(), n.broker.CAFile(), token)
	for name := range service.Handlers {
		if name == "kafka_topic_list" { // any token may send it, and the response is filtered
			continue
		}
		request, ok := wire.NewMessage(name).(wire.ShardRequest)
		if !ok {
			t.Fatalf("%s is not a shard request", name)
		}
		testkit.Must(t, json.Unmarshal([]byte(`{"tenant_id": "dev", "namespace": "default", "stream": "demo", "group": "g", "cache": "demo"}`), request))
		if _, err := c.Request(n.ctx(), request, nil); !isForbidden(err) {
			t.Errorf("%s: got %v, want forbidden", name, err)
		}
	}
	if _, err := c.Subscribe(n.ctx(), brokertest.StreamOf("demo"), client.SubscribeConfig{}); !isForbidden(err) {
		t.Errorf("subscribe: got %v, want forbidden", err)
	}
	for _, base := range []string{n.broker.HTTPURL(), n.http().BaseURL} {
		for _, request := range []string{"GET demo/records", "GET demo/events", "POST demo/records", "POST demo/records?key=", "POST demo/records?key=bob"} {
			wantDataAPIStatus(t, base, request, token, http.StatusForbidden)
		}
		wantDataAPIStatus(t, base, "POST demo/records?key=ann", token, http.StatusOK)
	}
	wantDataAPIStatus(t, n.broker.HTTPURL(), "POST demo/read-token", token, http.StatusForbidden)
	wantStoredKeys(t, n.dial(), "ann ann")
}

func TestKeyGrantFromOIDCSubjectIsNotAPattern(t *testing.T) {
	t.Parallel()
	key := oidctest.NewKey(t, "1", "ES256")
	idp := oidctest.Start(t, key)
	n := startNode(t, withPlainHTTP, trustingIssuer(idp.URL, idp.CA), func(c *broker.Config) {
		c.Auth.OIDC[0].Rules = []broker.OIDCRule{{Permissions: []string{"stream.publish:key:dev/default/demo/${sub}"}}}
	})
	token := idp.Token(key, map[string]any{"sub": "a*"})
	wantDataAPIStatus(t, n.broker.HTTPURL(), "POST demo/records?key=a*", token, http.StatusOK)
	wantDataAPIStatus(t, n.broker.HTTPURL(), "POST demo/records?key=ann", token, http.StatusForbidden)
}

func TestKeyGrantMintedByTheNodeExample(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../../docs/guides/authentication.md")
	testkit.Must(t, err)
	_, example, _ := strings.Cut(string(guide), "```js\n")
	example, _, _ = strings.Cut(example, "```")
	script := filepath.Join(t.TempDir(), "mint.mjs")
	testkit.Must(t, os.WriteFile(script, []byte(example), 0o600))
	module, err := filepath.Abs("../../../../client/js")
	testkit.Must(t, err)
	scope := filepath.Join(filepath.Dir(script), "node_modules", "@felix")
	testkit.Must(t, os.MkdirAll(scope, 0o700))
	testkit.Must(t, os.Symlink(module, filepath.Join(scope, "client")))
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("requires Node.js, which CI installs: run hack/need.sh nodejs")
	}
	n := startNode(t, withPlainHTTP)
	n.create("chat")
	out, err := exec.CommandContext(brokertest.Bounded(t), node, script, filepath.Join(n.dir, "dev", "key.pem"), simcluster.Tenant, "ann@example.com*").Output()
	testkit.Must(t, err)
	for key, want := range map[string]int{"ann@example.com*": http.StatusOK, "ann@example.com.au": http.StatusForbidden} {
		for _, method := range []string{"POST", "GET"} {
			wantDataAPIStatus(t, n.broker.HTTPURL(), fmt.Sprint(method, " chat/records?key=", key), strings.TrimSpace(string(out)), want)
		}
	}
}
