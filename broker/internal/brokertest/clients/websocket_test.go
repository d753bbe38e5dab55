package clients

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// socketRequest repeats a request until it succeeds.
func socketRequest(t *testing.T, socket *wstest.Client, r wstest.Request) (body string, end wstest.End) {
	t.Helper()
	testkit.Eventually(t, r.Op+" "+r.Path, func() bool {
		body, end = socket.Start(r).Wait()
		return end.Status == http.StatusOK
	})
	return body, end
}

func TestWebSocketAcrossAddedShardsAndALostLeader(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		c.create("s", "Quorum", 1)
		c.lead(c.z)
		socket := brokertest.OpenWebSocket(t, c.Cluster, c.a)
		var subs []*ssetest.Reader
		for range 50 {
			events := ssetest.NewReader(socket.Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?from=earliest"}))
			brokertest.WantSocketEvent(t, events, "start", "")
			subs = append(subs, events)
		}
		for step, change := range []func(){
			func() {},
			func() {
				_, err := c.a.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
				testkit.Must(t, err)
			},
			func() { c.lead(c.z); c.z.Kill() },
		} {
			change()
			for i := range 6 {
				payload := fmt.Sprintf("<%d.%d>", step, i)
				publish := wstest.Request{Op: "POST", Path: fmt.Sprint(brokertest.SocketStream, "records?key=", i), Headers: map[string]string{"Idempotency-Key": payload}, Body: []byte(payload)}
				socketRequest(t, socket, publish)
				if body, _ := socketRequest(t, socket, publish); !strings.Contains(body, `"duplicate":true`) {
					t.Errorf("a repeated publish returned %s", body)
				}
				for _, events := range subs {
					brokertest.WantSocketEvent(t, events, "", payload)
				}
			}
		}
	})
}

func TestWebSocketCaches(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.createCache("Durable", 1)
		socket := brokertest.OpenWebSocket(t, s.c, s.at)
		_, stored := socketRequest(t, socket, wstest.Request{Op: "PUT", Path: valueURL + "ann&ttl=30s", Body: []byte("online")})
		get := wstest.Request{Op: "GET", Path: valueURL + "ann"}
		if value, end := socket.Start(get).Wait(); value != "online" || end.Version == "" || end.Version != stored.Version || end.ExpiresAt == "" {
			t.Errorf("got %q, %+v after %+v", value, end, stored)
		}
		watch := ssetest.NewReader(socket.Start(wstest.Request{Op: "GET", Path: cacheURL + "events?snapshot=true"}))
		for _, kind := range []string{"start", "reset", "", "synced"} {
			brokertest.WantSocketEvent(t, watch, kind, "")
		}
		socket.Start(wstest.Request{Op: "PUT", Path: valueURL + "bob", Body: []byte("away")})
		if body, end := socket.Start(wstest.Request{Op: "DELETE", Path: valueURL + "bob"}).Wait(); !strings.Contains(body, `"deleted":true`) {
			t.Errorf("a delete that followed a put returned %q, %+v", body, end)
		}
		brokertest.WantSocketEvent(t, watch, "", "away")
		brokertest.WantSocketEvent(t, watch, "", `"deleted":true`)
		time.Sleep(31 * time.Second)
		brokertest.WantSocketEvent(t, watch, "", `"key":"ann"`)
		if _, end := socket.Start(get).Wait(); end.Error.Detail.Reason != "key_not_found" {
			t.Errorf("after the TTL: %+v", end)
		}
	})
}
