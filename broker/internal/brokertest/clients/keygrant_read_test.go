package clients

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/service"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

const readAnn = "stream.read:key:dev/default/demo/ann"

// publishAroundAnn stores one record of the key ann. The payload of the records before and after it is "secret".
func publishAroundAnn(t *testing.T, owner *client.Client) {
	t.Helper()
	for _, key := range []string{"bob", "", "anna", "ann", "bob"} {
		m := client.Message{Key: []byte(key), Payload: []byte("secret")}
		if key == "ann" {
			m.Payload = []byte("mine")
		}
		_, err := owner.Publish(t.Context(), brokertest.StreamOf("demo"), m)
		testkit.Must(t, err)
	}
}

// wantNativeReadsOnlyAnn tries subscriptions and every type of shard request. A new type fails unless it is forbidden.
// The Kafka requests are in TestKeyGrantReadsNothingThroughAnyBroker of package kafka.
func wantNativeReadsOnlyAnn(t *testing.T, c *client.Client) {
	t.Helper()
	ctx, demo, ann := t.Context(), brokertest.StreamOf("demo"), client.Keys("ann")
	for _, keys := range []client.KeyFilter{{}, client.Keys("bob"), client.Keys("ann", "bob"), client.KeyPrefixes("ann"), client.KeyPrefixes("")} {
		if _, err := c.Subscribe(ctx, demo, client.SubscribeConfig{Keys: keys}); !isForbidden(err) {
			t.Errorf("subscription to %v: got %v, want forbidden", keys, err)
		}
		if _, _, err := c.Read(ctx, demo, client.ReadConfig{Keys: keys, Last: 1}); !isForbidden(err) {
			t.Errorf("read of %v: got %v, want forbidden", keys, err)
		}
	}
	for _, start := range []client.Start{client.Earliest(), client.At(1), client.Last(3)} {
		sub, err := c.Subscribe(ctx, demo, client.SubscribeConfig{Keys: ann, Start: start})
		testkit.Must(t, err)
		if e, err := sub.Next(brokertest.Bounded(t)); err != nil || string(e.Payload) != "mine" {
			t.Errorf("subscription from %v: %q, %v", start, e.Payload, err)
		}
	}
	for _, last := range []uint32{0, 3} {
		if events, _, err := c.Read(ctx, demo, client.ReadConfig{Keys: ann, Last: last}); err != nil || len(events) != 1 || string(events[0].Payload) != "mine" {
			t.Errorf("read with last %d: %v, %v", last, events, err)
		}
	}
	for name := range service.Handlers {
		if name == "kafka_topic_list" { // any token may send it, and the response is filtered
			continue
		}
		request, ok := wire.NewMessage(name).(wire.ShardRequest)
		if !ok {
			t.Fatalf("%s is not a shard request", name)
		}
		testkit.Must(t, json.Unmarshal([]byte(`{"tenant_id": "dev", "namespace": "default", "stream": "demo", "group": "g", "cache": "demo"}`), request))
		if _, err := c.Request(ctx, request, nil); name == "offset_for_time" && err != nil || name != "offset_for_time" && !isForbidden(err) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestKeyGrantReadsOnlyItsKeyThroughEveryBroker(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := simcluster.Start(t, 3, brokertest.WithHTTP)
		_, _, err := c.Node("n1").Admin().CreateStream(t.Context(), admin.StreamSpec{Name: brokertest.Named("demo")}, "")
		testkit.Must(t, err)
		publishAroundAnn(t, c.Node("n1").Client())
		c.AddRelay("relay", c.Nodes(), brokertest.WithHTTP).Start()
		token := c.Mint(readAnn)
		for _, n := range c.Nodes() {
			wantNativeReadsOnlyAnn(t, n.Client(func(cfg *client.Config) { cfg.Token = token }))

			socket := brokertest.OpenWebSocket(t, c, n)
			socket.Authenticate("dev", token) // replaces the cluster's token
			get := func(path string) *wstest.Call {
				return socket.Start(wstest.Request{Op: "GET", Path: "/v1/streams/dev/default/demo/" + path})
			}
			const since = "since=2000-01-01T00:00:00Z"
			for _, path := range []string{"records", "events", "records?key=bob", "events?key_prefix=ann", "records?last=1", "events?" + since} {
				if _, end := get(path).Wait(); end.Status != http.StatusForbidden {
					t.Errorf("WebSocket %s: %+v", path, end)
				}
			}
			for _, path := range []string{"value?key=ann", "events?key=ann", "events?snapshot=true"} {
				if _, end := socket.Start(wstest.Request{Op: "GET", Path: "/v1/caches/dev/default/demo/" + path}).Wait(); end.Status != http.StatusForbidden {
					t.Errorf("WebSocket cache %s: %+v", path, end)
				}
			}
			for _, start := range []string{"from=earliest", "last=3", since} {
				events := ssetest.NewReader(get("events?key=ann&" + start))
				brokertest.WantSocketEvent(t, events, "start", "")
				brokertest.WantSocketEvent(t, events, "", "mine")
				if page, _ := get("records?key=ann&" + start).Wait(); !strings.Contains(page, "mine") || strings.Contains(page, "secret") {
					t.Errorf("WebSocket page with %s: %s", start, page)
				}
			}
		}
	})
}

func TestKeyGrantReadsOnlyItsKeyOnEveryHTTPRoute(t *testing.T) {
	t.Parallel()
	n := startNode(t, withPlainHTTP)
	publishAroundAnn(t, n.dial())
	signed, since := n.tokenWith(readAnn), "&since="+time.Unix(1, 0).UTC().Format(time.RFC3339)
	exchanged, _ := exchangeToken(t, n.broker.HTTPURL(), "", signed)
	forbidden := func(request string) func(base, token string) {
		return func(base, token string) { wantDataAPIStatus(t, base, request, token, http.StatusForbidden) }
	}
	// cache escapes from the path of streams, which callDataAPI prepends. The server redirects to the clean path.
	const cache = " ../../../caches/dev/default/demo/"
	reads := func(resource string, check func(body io.Reader)) func(base, token string) {
		return func(base, token string) {
			for _, query := range []string{"", "?last=1", "?key=bob", "?key=ann&key=bob", "?key_prefix=ann", "?key_prefix=", "?key_base64=Ym9i"} {
				forbidden("GET demo/"+resource+query)(base, token)
			}
			for _, query := range []string{"&from=earliest", "&last=3", since} {
				_, body := callDataAPI(t, base, "GET demo/"+resource+"?key=ann"+query, token)
				check(body)
			}
		}
	}
	cases := map[string]func(base, token string){
		"readPage": reads("records", func(body io.Reader) {
			if text, err := io.ReadAll(body); err != nil || !strings.Contains(string(text), "mine") || strings.Contains(string(text), "secret") {
				t.Errorf("page: %s, %v", text, err)
			}
		}),
		"subscribe": reads("events", func(body io.Reader) {
			events := ssetest.NewReader(body)
			brokertest.WantSocketEvent(t, events, "start", "")
			brokertest.WantSocketEvent(t, events, "", "mine")
		}),
		"getStreamValue": func(base, token string) {
			forbidden("GET demo/value?key=bob")(base, token)
			forbidden("GET demo/value?key_base64=Ym9i")(base, token)
			_, body := callDataAPI(t, base, "GET demo/value?key=ann", token)
			if text, err := io.ReadAll(body); err != nil || string(text) != "mine" {
				t.Errorf("value: got %q, %v; want mine", text, err)
			}
		},
		"publish":       forbidden("POST demo/records?key=ann"),
		"countShards":   forbidden("GET demo/shards"),
		"readToken":     forbidden("POST other/read-token"),
		"getValue":      forbidden("GET" + cache + "value?key=ann"),
		"putValue":      forbidden("PUT" + cache + "value?key=ann"),
		"deleteValue":   forbidden("DELETE" + cache + "value?key=ann"),
		"watch":         forbidden("GET" + cache + "events?key=ann"),
		"openWebSocket": func(string, string) {}, // see TestKeyGrantReadsOnlyItsKeyThroughEveryBroker
	}
	spec, err := os.ReadFile("../../../../docs/reference/http-api.openapi.yaml") // TestOpenAPIMatchesTheCode ties it to the routes
	testkit.Must(t, err)
	operations := regexp.MustCompile(`operationId: (\w+)`).FindAllStringSubmatch(string(spec), -1)
	if len(operations) != len(cases) {
		t.Fatalf("every operation needs a case: %v", operations)
	}
	for _, operation := range operations {
		cases[operation[1]](n.broker.HTTPURL(), signed)
		cases[operation[1]](n.broker.HTTPURL(), exchanged)
	}

	console := n.http()
	console.Token = signed
	cases["readPage"](console.BaseURL, signed)
	cases["subscribe"](console.BaseURL, signed)
	cases["getStreamValue"](console.BaseURL, signed)
	cases["watch"](console.BaseURL, signed)
	_, err = n.http().ApplyGroup(brokertest.Bounded(t), brokertest.Named("demo"), "g", admin.GroupConfig{})
	testkit.Must(t, err)
	wantAdminAPIHidesDemo(t, console.BaseURL, signed)
}

// wantAdminAPIHidesDemo tries every GET route of the admin API. Each must be forbidden, or be a list without the stream demo.
func wantAdminAPIHidesDemo(t *testing.T, base, token string) {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/reference/admin-api.md") // TestDocumentedRoutesMatchServer ties it to the routes
	testkit.Must(t, err)
	routes := regexp.MustCompile("(?m)^\\| `GET (/v1/[^`]*)`").FindAllStringSubmatch(string(page), -1)
	if len(routes) == 0 {
		t.Fatal("found no routes")
	}
	names := strings.NewReplacer("{tenant}", "dev", "{namespace}", "default", "{stream}", "demo", "{cache}", "demo", "{shard}", "0", "{group}", "g")
	for _, route := range routes {
		path := names.Replace(route[1])
		r, err := http.NewRequestWithContext(brokertest.Bounded(t), http.MethodGet, base+path, nil)
		testkit.Must(t, err)
		r.Header.Set("Authorization", "Bearer "+token)
		r.Close = true
		response, err := http.DefaultClient.Do(r)
		testkit.Must(t, err)
		body, err := io.ReadAll(response.Body)
		testkit.Must(t, errors.Join(err, response.Body.Close()))
		if response.StatusCode != http.StatusForbidden && (path != route[1] || strings.Contains(string(body), "demo")) {
			t.Errorf("%s: status %d: %s", path, response.StatusCode, body)
		}
	}
}
