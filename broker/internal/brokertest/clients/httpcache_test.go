package clients

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
)

const (
	cacheURL = "/v1/caches/dev/default/c/"
	valueURL = cacheURL + "value?key="
)

func (s *httpSite) createCache(durability string, shards uint32) {
	name := admin.CacheName{Tenant: "dev", Namespace: "default", Cache: "c"}
	brokertest.CreateStream(s.t, s.core, admin.CacheSpec{CacheName: name, Durability: durability, Shards: shards}.Entry())
}

// checkCacheRequests verifies every operation on a key of the cache c.
func (s *httpSite) checkCacheRequests(key string) {
	t, path := s.t, valueURL+url.QueryEscape(key)
	s.check("GET "+path, "", 404, "key_not_found")
	s.check("PUT "+path, "x", 412, "absent", `If-Match:"0"`)
	first := s.check("PUT "+path, "\x00\xff", 200, `{"version":`, "If-None-Match:*").Get("ETag")
	conflict := s.check("PUT "+path, "x", 412, "condition_failed", "If-None-Match:*").Get("ETag")
	if got := s.check("GET "+path, "", 200, "\x00\xff"); first == "" || conflict != first || got.Get("ETag") != first || got.Get("Felix-Expires-At") != "" {
		t.Errorf("ETags %s and %s, then %v", first, conflict, got)
	}
	second := s.check("PUT "+path, "", 200, "", "If-Match:"+first).Get("ETag")
	s.check("GET "+path, "", 200, "")
	s.check("DELETE "+path, "", 412, "version "+strings.Trim(second, `"`), "If-Match:"+first)
	s.check("DELETE "+path, "", 200, `{"deleted":true}`, "If-Match:W/"+second)
	s.check("DELETE "+path, "", 200, `{"deleted":false}`)
	s.check("PUT "+path, "", 200, `{"version":`)
	s.check("DELETE "+path, "", 200, `{"deleted":true}`)

	third := s.check("PUT "+path+"&ttl=30s", "brief", 200, "").Get("ETag")
	got := s.check("GET "+path, "", 200, "brief")
	if at, err := time.Parse(time.RFC3339, got.Get("Felix-Expires-At")); err != nil || time.Until(at).Round(5*time.Second) != 30*time.Second || got.Get("ETag") != third {
		t.Errorf("got %v, %v; want ETag %s and a deadline in 30s", got, err, third)
	}
	time.Sleep(31 * time.Second)
	s.check("GET "+path, "", 404, "key_not_found")
}

func TestHTTPCacheRequests(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.createCache("Durable", 2)
		s.checkCacheRequests("a//../b +é")
		s.checkCacheRequests("")
		s.check("PUT "+valueURL+"large", strings.Repeat("x", 100<<10), 200, "")
		s.check("GET "+valueURL+"large", "", 200, strings.Repeat("x", 100<<10))
		for _, c := range []struct {
			request string
			status  int
			want    string
			headers []string
		}{
			{"PUT " + cacheURL + "value", 400, "key is required", nil},
			{"PUT " + valueURL + "%FF", 400, "UTF-8", nil},
			{"PUT " + valueURL + strings.Repeat("k", wire.MaxCacheKey+1), 413, "key_too_large", nil},
			{"PUT " + valueURL + "k&ttl=30", 400, "such as 30s", nil},
			{"PUT " + valueURL + "k&ttl=0s", 400, "at least 1ms", nil},
			{"PUT " + valueURL + "k", 400, "precondition", []string{"If-Match:*"}},
			{"PUT " + valueURL + "k", 400, "precondition", []string{`If-Match:"1"`, "If-None-Match:*"}},
			{"PUT " + valueURL + "k", 415, "gzip", []string{"Content-Encoding:gzip"}},
			{"PUT " + valueURL + "k", 401, "no token", []string{"Authorization:", "Cookie:felix_token=" + s.c.Token}},
			{"DELETE " + valueURL + "k", 400, "If-None-Match", []string{"If-None-Match:*"}},
			{"GET " + valueURL + "k", 404, "key_not_found", nil},
			{"GET /v1/caches/dev/default/missing/value?key=k", 404, "missing", nil},
			{"GET /v1/caches/dev/default/missing/events", 404, "missing", nil},
			{"GET /v1/streams/dev/default/cache~c/records", 404, "not_found", nil},
			{"GET " + cacheURL + "events?key=a&prefix=b", 400, "both", nil},
			{"GET " + cacheURL + "events?snapshot=1", 400, "true or false", nil},
			{"GET " + cacheURL + "events?key=a&lastEventId=1,2", 400, "event id", nil},
		} {
			s.check(c.request, "", c.status, c.want, c.headers...)
		}
	})
}

func TestHTTPCacheAppliesKeyPermissions(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.createCache("Durable", 2)
		const keys = ":cache:dev/default/c/user/*"
		reader, writer := s.c.Mint("cache.read"+keys), s.c.Mint("cache.read"+keys, "cache.write"+keys)
		s.check("PUT "+valueURL+"secret", "s", 200, "")
		s.check("PUT "+valueURL+"user/1", "a", 200, "", "Authorization:Bearer "+writer)
		s.check("GET "+valueURL+"user/1&access_token="+reader, "", 200, "a", "Authorization:")
		s.check("GET "+valueURL+"user/1&access_token="+writer, "", 403, "cookie or the query", "Authorization:")
		for _, request := range []string{
			"PUT value?key=user/1", "DELETE value?key=user/1", "GET value?key=secret", "GET events?key=secret", "GET events", "GET events?prefix=user",
		} {
			s.check(strings.Replace(request, " ", " "+cacheURL, 1), "", 403, "forbidden", "Authorization:Bearer "+reader)
		}
		for query, want := range map[string]string{"key=user": `on key \"user\" of`, "prefix=user": `on key prefix \"user\" of`, "": "on all keys of"} {
			s.check("GET "+cacheURL+"events?"+query, "", 403, want, "Authorization:Bearer "+reader)
		}
		w := &cacheCopy{site: s, query: "prefix=user/&snapshot=true", token: reader}
		w.await(map[string]string{"user/1": "a"})
		s.check("PUT "+valueURL+"secret", "t", 200, "")
		s.check("PUT "+valueURL+"user/2", "b", 200, "")
		w.await(map[string]string{"user/1": "a", "user/2": "b"})
		if w.changes != 2 {
			t.Errorf("got %d changes, want 2", w.changes)
		}
	})
}

// cacheCopy follows a watch as the manual's example does.
type cacheCopy struct {
	site         *httpSite
	query, token string

	response        *http.Response
	events          *ssetest.Reader
	id              string
	values          map[string]string
	shards          map[string]uint32
	syncing         map[uint32]bool
	changes, resets int
}

func (w *cacheCopy) disconnect() {
	if w.events != nil {
		w.events = nil
		w.response.Body.Close()
	}
}

func (w *cacheCopy) next() ssetest.Event {
	s := w.site
	for w.events == nil {
		r, err := http.NewRequestWithContext(brokertest.Bounded(s.t), http.MethodGet, s.at.Broker().HTTPURL()+cacheURL+"events?"+w.query, nil)
		testkit.Must(s.t, err)
		r.Header, r.Close = http.Header{"Authorization": {"Bearer " + w.token}, "Last-Event-Id": {w.id}, "Accept": {"text/event-stream"}}, true
		w.response, err = s.c.HTTP().Transport.RoundTrip(r) //nolint:bodyclose // disconnect closes it
		testkit.Must(s.t, err)
		w.events = ssetest.NewReader(w.response.Body)
		s.t.Cleanup(w.disconnect)
	}
	e, err := w.events.Next()
	if err != nil {
		s.t.Fatalf("status %d: %v; have %.200v", w.response.StatusCode, err, w.values)
	}
	return e
}

func (w *cacheCopy) step() {
	if w.values == nil {
		w.values, w.shards, w.syncing = map[string]string{}, map[string]uint32{}, map[uint32]bool{}
	}
	var data struct {
		Shard      *uint32
		Key, Value string
		Deleted    bool
	}
	e := w.next()
	testkit.Must(w.site.t, json.Unmarshal([]byte(e.Data), &data))
	switch w.id = e.ID; e.Type {
	case "end":
		w.disconnect()
		time.Sleep(time.Second)
	case "reset":
		w.resets++
		maps.DeleteFunc(w.values, func(key, _ string) bool { return data.Shard == nil || w.shards[key] == *data.Shard })
		if data.Shard != nil {
			w.syncing[*data.Shard] = true
		}
	case "synced":
		delete(w.syncing, *data.Shard)
	case "":
		w.changes++
		if w.values[data.Key], w.shards[data.Key] = data.Value, *data.Shard; data.Deleted {
			delete(w.values, data.Key)
		}
	}
}

func (w *cacheCopy) await(want map[string]string) {
	for len(w.syncing) > 0 || !maps.Equal(w.values, want) {
		w.step()
	}
}

// put stores n keys with the given value, and adds them to want.
func (s *httpSite) put(want map[string]string, prefix string, n int, value string) {
	for i := range n {
		key := fmt.Sprint(prefix, i)
		s.check("PUT "+valueURL+key, value, 200, "")
		want[key] = value
	}
}

func TestHTTPWatchResumes(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.createCache("Durable", 3)
		want := map[string]string{}
		s.put(want, "k", 9, "old")
		all := &cacheCopy{site: s, query: "snapshot=true", token: s.c.Token}
		one := &cacheCopy{site: s, query: "key=k1", token: s.c.Token}
		all.await(want)
		one.step()
		all.disconnect()
		s.put(want, "k", 4, "new")
		s.check("PUT "+valueURL+"k10&ttl=2s", "brief", 200, "")
		s.check("DELETE "+valueURL+"k8", "", 200, "true")
		delete(want, "k8")
		time.Sleep(5 * time.Second)
		for all.changes < 9+4+3 {
			all.step()
		}
		one.await(map[string]string{"k1": "new"})
		if !maps.Equal(all.values, want) || all.resets != 3 || one.changes != 1 || one.resets != 0 {
			t.Errorf("got %v after %d resets, and %d changes and %d resets of one key", all.values, all.resets, one.changes, one.resets)
		}

		s.loseDisk()
		s.createCache("Durable", 2)
		clear(want)
		(&httpSite{t, s.c, s.core, s.core}).put(want, "other", 30, "x")
		all.await(want)
		one.await(map[string]string{})
	})
}

func TestHTTPWatchRepeatsAnInterruptedSnapshot(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.createCache("Durable", 1)
		want := map[string]string{}
		s.put(want, "k", 6, strings.Repeat("x", 70<<10)) // three pages
		w := &cacheCopy{site: s, query: "snapshot=true", token: s.c.Token}
		for w.changes < 3 {
			w.step()
		}
		w.disconnect()
		s.check("DELETE "+valueURL+"k0", "", 200, "true")
		delete(want, "k0")
		if w.await(want); w.resets != 2 || offsetsOf(w.id) != "7" {
			t.Errorf("got %d resets and the id %s", w.resets, w.id)
		}
	})
}

func TestHTTPCacheInACluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		s := &httpSite{t, c.Cluster, c.a, c.b}
		s.createCache("Quorum", 2)
		c.lead(c.z)
		s.checkCacheRequests("k")
		want := map[string]string{}
		s.put(want, "k", 6, "a")
		w := &cacheCopy{site: s, query: "snapshot=true", token: c.Token}
		w.await(want)
		c.lead(c.b)
		s.put(want, "k", 6, "b")
		w.await(want)
		c.lead(c.a)
		s.put(want, "k", 6, "c")
		if w.await(want); w.changes != 18 || w.resets != 2 {
			t.Errorf("got %d changes and %d resets, want 18 and 2", w.changes, w.resets)
		}
	})
}

func TestHTTPPublishesRecordHeaders(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 1)
		const publish = "POST " + streamURL + "records?key=k"
		s.check(publish, "a\nb", 200, `"count":2`, "Content-Type:application/x-ndjson", "Felix-Headers:Trace=a+b=c, raw=%00%FF%2C,Trace=")
		s.check("GET "+streamURL+"records?from=1", "", 200,
			`"key":"k","headers":[{"name":"Trace","value":"a+b=c"},{"name":"raw","value_base64":"AP8s"},{"name":"Trace","value":""}],"payload":"b"`)
		for _, list := range []string{"a", "a=%", "=b", "%FF=b", strings.Repeat("a=b,", wire.MaxHeaders+1)} {
			s.check(publish, "c", 400, "Felix-Headers", "Felix-Headers:"+list)
		}
		s.check("GET "+streamURL+"records", "", 200, `"end":2`)
	})
}

func TestHTTPPageStartsAtATime(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.publish("ab")
		time.Sleep(time.Minute)
		between := time.Now().Add(-30 * time.Second).In(time.FixedZone("", 3600)).Format(time.RFC3339)
		s.publish("c")
		const page = "GET " + streamURL + "records?limit=1&since="
		s.check(page+between, "", 200, `"payload":"c"`)
		s.check(page+"1900-01-01T00:00:00Z", "", 200, `"payload":"a"`)
		s.check(page+"2999-01-01T00:00:00Z", "", 200, `{"records":[],"next":3,"end":3}`)
		s.check(page+"yesterday", "", 400, "RFC 3339")
		s.check(page+between+"&from=1", "", 400, "both")
	})
}
