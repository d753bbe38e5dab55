package clients

import (
	"encoding/json"
	"errors"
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
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/oidctest"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

func withPlainHTTP(cfg *broker.Config) {
	cfg.HTTP = &broker.HTTP{Listen: "127.0.0.1:0", Plaintext: true}
}

// trustingIssuer trusts an OIDC issuer whose "viewers" may read the stream demo, and whose "editors" may do anything.
func trustingIssuer(url, ca string) func(*broker.Config) {
	return func(cfg *broker.Config) {
		cfg.Auth.OIDC = []broker.OIDCIssuer{{Tenant: simcluster.Tenant, Issuer: url, CA: ca, Audiences: []string{"felix"}, Rules: []broker.OIDCRule{
			{Group: "viewers", Permissions: []string{"stream.read:stream:dev/default/demo"}},
			{Group: "editors", Permissions: []string{"stream.subscribe:*", "stream.publish:*", "stream.manage:*"}},
		}}}
	}
}

func (n *node) tokenWith(permissions ...string) string {
	token, err := auth.Mint(n.key, auth.Claims{
		Subject: "viewer", Tenant: simcluster.Tenant, Permissions: permissions, IssuedAt: time.Now(), Expires: time.Now().Add(time.Hour),
	})
	testkit.Must(n.t, err)
	return token
}

func dialWithToken(t *testing.T, addr, caFile, token string) *client.Client {
	t.Helper()
	c, err := client.Dial(brokertest.Bounded(t), brokertest.WithLongTimeouts(client.Config{Addrs: []string{addr}, Tenant: simcluster.Tenant, Token: token, CAFile: caFile}))
	testkit.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// callDataAPI sends a request such as "GET demo/records", with the bearer token unless that is empty.
func callDataAPI(t *testing.T, base, request, bearer string) (status int, body io.Reader) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(brokertest.Bounded(t), method, base+"/v1/streams/dev/default/"+path, nil)
	testkit.Must(t, err)
	if req.Close = true; bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}
	resp, err := http.DefaultClient.Do(req)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp.StatusCode, resp.Body
}

func wantDataAPIStatus(t *testing.T, base, request, bearer string, want int) {
	t.Helper()
	if status, body := callDataAPI(t, base, request, bearer); status != want {
		text, _ := io.ReadAll(io.LimitReader(body, 100)) // the text only explains the failure
		t.Errorf("%.40s: status %d, want %d: %s", request, status, want, text)
	}
}

// awaitEventData reads Server-Sent Events until one contains want.
func awaitEventData(t *testing.T, events *ssetest.Reader, want string) {
	t.Helper()
	for {
		event, err := events.Next()
		if err != nil {
			t.Fatalf("waiting for %q: %v", want, err)
		}
		if strings.Contains(event.Data, want) {
			return
		}
	}
}

func exchangeToken(t *testing.T, base, query, original string) (token string, expiresIn int) {
	t.Helper()
	status, body := callDataAPI(t, base, "POST demo/read-token"+query, original)
	var response struct {
		AccessToken string `json:"access_token"`
		ExpiresIn   int    `json:"expires_in"`
	}
	if err := json.NewDecoder(body).Decode(&response); err != nil || status != http.StatusOK {
		t.Fatalf("exchange: status %d, %v", status, err)
	}
	return response.AccessToken, response.ExpiresIn
}

func isForbidden(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == wire.CodeForbidden
}

// wantOnlyReads checks that c can read the commit in the stream demo, and that every other shard request is forbidden.
func wantOnlyReads(t *testing.T, c *client.Client) {
	t.Helper()
	ctx, demo := brokertest.Bounded(t), brokertest.StreamOf("demo")
	sub, err := c.Subscribe(ctx, demo, client.SubscribeConfig{Start: client.Earliest()})
	testkit.Must(t, err)
	if event, err := sub.Next(ctx); err != nil || string(event.Payload) != "created" {
		t.Errorf("subscribe: %q, %v", event.Payload, err)
	}
	if events, _, err := c.Read(ctx, demo, client.ReadConfig{}); err != nil || len(events) != 1 {
		t.Errorf("read: %v, %v", events, err)
	}
	if _, found, err := c.OffsetForTime(ctx, demo, 0, time.Unix(1, 0)); err != nil || !found {
		t.Errorf("time lookup: %v, %v", found, err)
	}
	if state, err := c.State(ctx, demo, nil, "k"); err != nil || string(state.Value) != "v" {
		t.Errorf("state: %+v, %v", state, err)
	}
	if _, found, err := c.Value(ctx, demo, []byte("absent")); err != nil || found {
		t.Errorf("value of an absent key: got found %v and error %v, want neither", found, err)
	}
	if _, err := c.Request(ctx, &wire.ShardBounds{StreamRef: wire.StreamRef{TenantID: "dev", Namespace: "default", Stream: "demo"}}, nil); err != nil {
		t.Errorf("bounds: %v", err)
	}
	if _, err := c.Publish(ctx, demo, client.Message{}); !isForbidden(err) {
		t.Errorf("publish: %v", err)
	}
	if _, _, err := c.Read(ctx, brokertest.StreamOf("other"), client.ReadConfig{}); !isForbidden(err) {
		t.Errorf("read of another stream: %v", err)
	}
	groupRequests := 0
	for name := range service.Handlers {
		if slices.Contains([]string{"stream_read", "offset_for_time", "state_get", "value_get", "shard_bounds", "kafka_topic_list"}, name) {
			continue
		}
		request, ok := wire.NewMessage(name).(wire.ShardRequest)
		if !ok {
			t.Fatalf("%s is not a shard request", name)
		}
		fields := `{"tenant_id": "dev", "namespace": "default", "stream": "demo", "group": "billing", "cache": "demo"}`
		testkit.Must(t, json.Unmarshal([]byte(fields), request))
		if request.Target().Group != "" {
			groupRequests++
		}
		if _, err := c.Request(ctx, request, nil); !isForbidden(err) {
			t.Errorf("%s: got %v, want forbidden", name, err)
		}
	}
	if groupRequests < 12 {
		t.Errorf("only %d group requests were tried", groupRequests)
	}
}

func TestReadPermissionAllowsEveryReadAndNoGroupRequest(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	kube, key := startKubeAPI(t), oidctest.NewKey(t, "1", "ES256")
	idp := oidctest.Start(t, key)
	n := startNode(t, withPlainHTTP, kube.withAuth(time.Minute), trustingIssuer(idp.URL, idp.CA))
	n.create("other")
	owner := n.dial()
	_, err := owner.Commit(n.ctx(), brokertest.StreamOf("demo"), client.Commit{Event: []byte("created"), Changes: []client.StateChange{{Key: "k", Value: []byte("v")}}})
	testkit.Must(t, err)
	kube.allow(true, "dev:viewer read felixstreams dev/demo", "dev:editor subscribe felixstreams dev/demo", "dev:editor publish felixstreams dev/demo",
		"dev:relay subscribe felixstreams dev/demo", "dev:relay publish felixstreams dev/demo", "dev:small-relay read felixstreams dev/demo")
	addr, ca, url := n.broker.Addr().String(), n.broker.CAFile(), n.broker.HTTPURL()

	for name, token := range map[string]string{
		"signed":     n.tokenWith("stream.read:stream:dev/default/demo"),
		"OIDC":       idp.Token(key, map[string]any{"groups": []string{"viewers"}}),
		"Kubernetes": kubeToken("dev:viewer"),
	} {
		t.Run(name, func(t *testing.T) {
			wantOnlyReads(t, dialWithToken(t, addr, ca, token))
			wantDataAPIStatus(t, url, "GET demo/records?access_token="+token, "", http.StatusOK)
			wantDataAPIStatus(t, url, "POST demo/records", token, http.StatusForbidden)
			_, events := callDataAPI(t, url, "GET demo/events?from=earliest&access_token="+token, "")
			awaitEventData(t, ssetest.NewReader(events), "created")

			console := n.http()
			console.Token = token
			wantDataAPIStatus(t, console.BaseURL, "GET demo/records", token, http.StatusOK)
			if streams, err := console.Streams(brokertest.Bounded(t), "", ""); err != nil || len(streams) != 1 {
				t.Errorf("the list has %d streams, %v", len(streams), err)
			}
			_, err := console.Stream(brokertest.Bounded(t), brokertest.Named("demo"))
			testkit.Must(t, err)
			// The state in a backup includes consumer groups.
			if _, err := console.ReadState(brokertest.Bounded(t), admin.ShardRef{Name: brokertest.Named("demo")}, ""); !errors.Is(err, &admin.Error{Code: admin.CodeForbidden}) {
				t.Errorf("backup of the state: %v", err)
			}
		})
	}
	for name, original := range map[string]string{"signed": n.token, "Kubernetes": kubeToken("dev:editor")} {
		t.Run("read token for "+name, func(t *testing.T) {
			token, _ := exchangeToken(t, url, "", original)
			wantOnlyReads(t, dialWithToken(t, addr, ca, token))
		})
	}
	for _, account := range []string{"dev:relay", "dev:small-relay"} {
		t.Run("through "+account, func(t *testing.T) {
			relay := kube.relayOf(n.broker, n, account)
			kube.allow(true, account+" read felixstreams dev/other")
			wantOnlyReads(t, dialWithToken(t, relay.Addr().String(), ca, kubeToken("dev:viewer")))
		})
	}
	if info, err := owner.Group(brokertest.StreamOf("demo"), "billing").Describe(n.ctx(), 0); err != nil || info.Exists {
		t.Errorf("the group after the forbidden requests: %+v, %v", info, err)
	}
}

func TestRevokingTheReadVerbEndsSubscriptions(t *testing.T) {
	t.Parallel()
	kube := startKubeAPI(t)
	n := startNode(t, withPlainHTTP, kube.withAuth(time.Millisecond))
	kube.allow(true, "dev:viewer read felixstreams dev/demo", "dev:demoted subscribe felixstreams dev/demo")
	addr, ca, url := n.broker.Addr().String(), n.broker.CAFile(), n.broker.HTTPURL()
	revoked, err := dialWithToken(t, addr, ca, kubeToken("dev:viewer")).Subscribe(n.ctx(), brokertest.StreamOf("demo"), client.SubscribeConfig{})
	testkit.Must(t, err)
	demoted := n.subscribe(dialWithToken(t, addr, ca, kubeToken("dev:demoted")), "demo", client.Latest())
	token, _ := exchangeToken(t, url, "", kubeToken("dev:viewer"))
	_, events := callDataAPI(t, url, "GET demo/events?access_token="+token, "")

	kube.allow(true, "dev:demoted read felixstreams dev/demo")
	kube.allow(false, "dev:viewer read felixstreams dev/demo", "dev:demoted subscribe felixstreams dev/demo")
	if err := n.readToEnd(revoked); !isForbidden(err) {
		t.Errorf("the subscription ended with %v", err)
	}
	awaitEventData(t, ssetest.NewReader(events), `"forbidden"`)
	n.publish(n.dial(), "demo", 1)
	if _, err := demoted.Next(n.ctx()); err != nil {
		t.Errorf("a subscriber that changed from the verb subscribe to read: %v", err)
	}
}

func TestPublisherOpensEventSourceWithReadToken(t *testing.T) {
	t.Parallel()
	key := oidctest.NewKey(t, "1", "ES256")
	idp := oidctest.Start(t, key)
	keyFile := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(keyFile, []byte(strings.Repeat("k", 32)+"\n"), 0o600))
	start := func(keyFile string) *node {
		return startNode(t, withPlainHTTP, trustingIssuer(idp.URL, idp.CA), func(c *broker.Config) { c.Auth.ReadTokenKeyFile = keyFile })
	}
	n := start(keyFile)
	n.create("other")
	url, editor := n.broker.HTTPURL(), idp.Token(key, map[string]any{"groups": []string{"editors"}})

	wantDataAPIStatus(t, url, "GET demo/events?access_token="+editor, "", http.StatusForbidden)
	token, expiresIn := exchangeToken(t, url, "?ttl=600", editor)
	if expiresIn > 600 || expiresIn < 500 {
		t.Errorf("the token expires in %d s", expiresIn)
	}
	if _, expiresIn := exchangeToken(t, url, "?ttl=86400", n.tokenWith("stream.read:*")); expiresIn > 3600 {
		t.Errorf("the token outlives its original: %d s", expiresIn)
	}
	_, events := callDataAPI(t, url, "GET demo/events?access_token="+token, "")
	_, err := n.dial().Publish(n.ctx(), brokertest.StreamOf("demo"), client.Message{Payload: []byte("hello")})
	testkit.Must(t, err)
	awaitEventData(t, ssetest.NewReader(events), "hello")

	for _, c := range []struct {
		request, bearer string
		want            int
	}{
		{"GET other/records?access_token=" + token, "", http.StatusForbidden},
		{"GET demo/records?access_token=" + token[:len(token)-4], "", http.StatusUnauthorized},
		{"POST demo/records", token, http.StatusForbidden},
		{"POST demo/read-token", token, http.StatusForbidden},
		{"POST demo/read-token", "", http.StatusUnauthorized},
		{"POST demo/read-token", n.tokenWith("stream.publish:*"), http.StatusForbidden},
		{"POST demo/read-token?ttl=0", editor, http.StatusBadRequest},
		{"POST missing/read-token", editor, http.StatusNotFound},
	} {
		wantDataAPIStatus(t, url, c.request, c.bearer, c.want)
	}
	api := n.http()
	api.Token = token
	if _, err := api.Streams(n.ctx(), "", ""); !errors.Is(err, &admin.Error{Code: admin.CodeUnauthenticated}) {
		t.Errorf("a read token on the admin API: %v", err)
	}
	wantDataAPIStatus(t, start(keyFile).broker.HTTPURL(), "GET demo/records?access_token="+token, "", http.StatusOK)
	wantDataAPIStatus(t, start("").broker.HTTPURL(), "GET demo/records?access_token="+token, "", http.StatusUnauthorized)

	testkit.Must(t, os.WriteFile(keyFile, []byte("short"), 0o600))
	cfg := brokertest.DevConfig(t.TempDir())
	cfg.Auth.ReadTokenKeyFile = keyFile
	if _, err := broker.Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "at least 32") {
		t.Errorf("start with a short key: %v", err)
	}
}
