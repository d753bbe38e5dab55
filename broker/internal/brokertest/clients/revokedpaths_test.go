package clients

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/twmb/franz-go/pkg/kmsg"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/wstest"
)

// accessPaths are sessions by name. Each function reports whether its session still has access.
type accessPaths map[string]func() bool

func (paths accessPaths) want(t *testing.T, when string, want bool) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		if got := paths[name](); got != want {
			t.Errorf("%s, %s has access: got %t, want %t", when, name, got, want)
		}
	}
}

// openPaths opens a session of every kind. Its long polls receive no records, so only a revocation can end them early.
func (f *revokedFixture) openPaths(n *simcluster.Node, token string, change ...func(*client.Config)) accessPaths {
	f.t.Helper()
	paths := accessPaths{}
	for name, transport := range map[string]client.Transport{"QUIC": client.TransportQUIC, "TCP": client.TransportTCP} {
		f.addNativePaths(paths, name, f.clientOf(n, token, slices.Concat(change, []func(*client.Config){func(cfg *client.Config) { cfg.Transport = transport }})...))
	}
	f.addHTTPPaths(paths, n, token)
	f.addKafkaPaths(paths, n, token)
	return paths
}

// succeeded is like admitted for an error of the Go client.
func succeeded(t *testing.T, operation string, err error) bool {
	t.Helper()
	if err != nil && (!errors.Is(err, client.ErrUnauthenticated) || !strings.Contains(err.Error(), "revoked") || errors.Is(err, client.ErrOutcomeUnknown)) {
		t.Errorf("%s: got %v, want success, or ErrUnauthenticated for a revoked token with a known outcome", operation, err)
	}
	return err == nil
}

func (f *revokedFixture) addNativePaths(paths accessPaths, transport string, c *client.Client) {
	t, s, cache := f.t, brokertest.StreamOf("s"), c.Cache("default", "c")
	for name, cfg := range map[string]client.SubscribeConfig{" subscription": {}, " live table": {Start: client.Earliest(), LatestPerKey: true, Interval: time.Minute}} {
		sub, err := c.Subscribe(t.Context(), s, cfg)
		testkit.Must(t, err)
		paths[transport+name] = running(t, func(ctx context.Context) {
			for err == nil {
				_, err = sub.Next(ctx)
			}
		})
	}
	paths[transport+" cache watch"] = running(t, func(ctx context.Context) {
		_ = cache.Watch(ctx, client.WatchConfig{}, func(client.CacheEvent) error { return nil })
	})
	paths[transport+" group poll"] = running(t, func(ctx context.Context) {
		for err := error(nil); err == nil; {
			_, err = c.Group(brokertest.StreamOf("quiet"), "g").Poll(ctx, 0, client.PollOptions{Wait: wire.MaxWait})
		}
	})
	paths[transport+" publish"] = func() bool {
		_, err := c.Publish(t.Context(), s, client.Message{Key: []byte("k"), Payload: []byte("x")})
		return succeeded(t, transport+" publish", err)
	}
	paths[transport+" cache put"] = func() bool {
		_, err := cache.Put(t.Context(), "k", []byte("x"), 0)
		return succeeded(t, transport+" cache put", err)
	}
}

const watchPath = "/v1/caches/dev/default/c/events"

func (f *revokedFixture) openSocket(n *simcluster.Node, token string) *wstest.Client {
	f.t.Helper()
	dialer := ws.Dialer{NetDial: brokertest.HTTPTransport(f.t, f.Cluster).DialContext}
	socket, err := wstest.Dial(f.t.Context(), dialer, "ws"+strings.TrimPrefix(n.Broker().HTTPURL(), "http"), nil)
	testkit.Must(f.t, err)
	f.t.Cleanup(socket.Close)
	equal(f.t, "status of auth", socket.Authenticate(simcluster.Tenant, token).Status, http.StatusOK)
	return socket
}

func readTokenOf(t *testing.T, via *http.Client, base, token string) string {
	t.Helper()
	var body struct {
		Token string `json:"access_token"`
	}
	testkit.Must(t, json.NewDecoder(sendWithToken(t, via, http.MethodPost, base+brokertest.SocketStream+"read-token", token, nil).Body).Decode(&body))
	return body.Token
}

func (f *revokedFixture) addHTTPPaths(paths accessPaths, n *simcluster.Node, token string) {
	const s = brokertest.SocketStream
	t, data, console := f.t, n.Broker().HTTPURL(), "http://"+n.Config.Admin.Listen
	socket, readToken := f.openSocket(n, token), readTokenOf(t, f.HTTP(), data, token)
	for _, path := range []string{s + "events", s + "events?latest_per_key=true&interval=60s", s + "events?from=earliest&key=k", watchPath} {
		paths["HTTP "+path] = reading(t, f.send(http.MethodGet, data+path, token, nil).Body)
		paths["console "+path] = reading(t, f.send(http.MethodGet, console+path, token, nil).Body)
		paths["WebSocket "+path] = reading(t, socket.Start(wstest.Request{Op: "GET", Path: path}))
	}
	paths["read token's events"] = reading(t, f.send(http.MethodGet, data+s+"events", readToken, nil).Body)
	for name, r := range map[string]struct{ method, url, token string }{
		"HTTP publish": {http.MethodPost, data + s + "records", token}, "HTTP read": {http.MethodGet, data + s + "records", token},
		"console publish": {http.MethodPost, console + s + "records", token}, "console read": {http.MethodGet, console + s + "records", token},
		"read token's read": {http.MethodGet, data + s + "records", readToken}, "admin API": {http.MethodGet, console + "/v1/streams", token},
	} {
		paths[name] = func() bool { return admitted(t, f.send(r.method, r.url, r.token, nil)) }
	}
	paths["WebSocket publish"] = func() bool {
		_, end := socket.Start(wstest.Request{Op: "POST", Path: s + "records", Body: []byte("x")}).Wait()
		return end.Status == http.StatusOK
	}
}

// roundTrip reports whether a request receives a response. Unlike call, it may be used on any goroutine.
func (c *rawConn) roundTrip(req kmsg.Request) bool {
	_, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	if err == nil {
		_, err = kafkatest.ReadFrame(c)
	}
	return err == nil
}

func (f *revokedFixture) addKafkaPaths(paths accessPaths, n *simcluster.Node, token string) {
	consumer, producer, member := f.login(n.Name, token), f.login(n.Name, token), f.login(n.Name, token)
	for _, c := range []*rawConn{consumer, producer, member} {
		testkit.Must(f.t, c.SetReadDeadline(time.Time{}))
	}
	paths["Kafka fetch"] = running(f.t, func(context.Context) {
		for open := true; open; {
			open = consumer.roundTrip(fetchRequest("quiet", 0, time.Minute))
		}
	})
	paths["Kafka produce"] = func() bool { return producer.roundTrip(produceRequest("s", one("x"))) }
	paths["Kafka heartbeat"] = func() bool { return member.roundTrip(&kmsg.HeartbeatRequest{Group: "g", MemberID: "m"}) }
}

// wantAdmitted checks whether new sessions of each protocol can authenticate.
func (f *revokedFixture) wantAdmitted(n *simcluster.Node, when, token string, want bool) {
	f.t.Helper()
	accessPaths{
		"a native client": func() bool {
			cfg := f.ClientConfig(n)
			cfg.Token = token
			c, err := client.Dial(f.t.Context(), cfg)
			return succeeded(f.t, "dial", err) && c.Close() == nil
		},
		"an HTTP client": func() bool {
			return admitted(f.t, f.send(http.MethodGet, n.Broker().HTTPURL()+brokertest.SocketStream+"records", token, nil))
		},
		"an admin client": func() bool {
			return admitted(f.t, f.send(http.MethodGet, "http://"+n.Config.Admin.Listen+"/v1/streams", token, nil))
		},
		"a Kafka client": func() bool { return f.dial(n.Name).authenticate("PLAIN", "\x00dev\x00"+token).ErrorCode == 0 },
	}.want(f.t, when+" at "+n.Name, want)
}
