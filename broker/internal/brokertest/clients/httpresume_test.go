package clients

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

// httpSite is a standalone broker with the stream s, and the broker or relay that serves a web page's requests.
type httpSite struct {
	t        *testing.T
	c        *simcluster.Cluster
	core, at *simcluster.Node
}

// newHTTPSite starts a standalone broker that has no stream yet, and that serves the requests itself.
func newHTTPSite(t *testing.T, change ...func(*broker.Config)) *httpSite {
	c := brokertest.NewCluster(t)
	core := c.AddStandalone("core", change...).Start()
	return &httpSite{t, c, core, core}
}

// newStandbySites starts two brokers. The first one's stream is a standby of the second one's.
func newStandbySites(t *testing.T) (standby, source *httpSite) {
	standby = newHTTPSite(t)
	source = standby.addSource("Durable")
	standby.createStandbyOf(source, "Durable")
	return standby, source
}

// addAsFallback lets a client of another broker fail over to the site's.
func (s *httpSite) addAsFallback(cfg *client.Config) {
	cfg.Addrs = append(cfg.Addrs, s.c.ClientConfig(s.core).Addrs...)
}

// eachHTTPSite runs a test against a broker and against a relay.
func eachHTTPSite(t *testing.T, test func(*testing.T, *httpSite)) {
	t.Parallel()
	for _, name := range []string{"broker", "relay"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				s := newHTTPSite(t, brokertest.WithHTTP)
				if name == "relay" {
					s.at = s.c.AddRelay("relay", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
				}
				test(t, s)
			})
		})
	}
}

func (s *httpSite) create(durability string, shards uint32) {
	brokertest.CreateStream(s.t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: durability, Shards: shards})
}

func (s *httpSite) recreate(shards uint32) {
	testkit.Must(s.t, s.core.Broker().Admin().DeleteStream(brokertest.Bounded(s.t), brokertest.Named("s")))
	s.create("Durable", shards)
}

func (s *httpSite) loseDisk() {
	s.core.Stop()
	s.core.ReplaceVolume()
	s.core.Start()
}

// publish stores each character of payloads as a record of shard 0.
func (s *httpSite) publish(payloads string) {
	brokertest.HTTPRequest(s.t, s.c, s.core, "POST", "records", strings.Join(strings.Split(payloads, ""), "\n"), "")
}

// follow reads n records, and reconnects after an "end" event with the last id appended to the query. It returns the
// payloads with the gap events between them, and the last id.
func (s *httpSite) follow(query, id string, n int) (got, lastID string) {
	s.t.Helper()
	for events := (*ssetest.Reader)(nil); n > 0; {
		if events == nil {
			events = ssetest.NewReader(brokertest.HTTPRequest(s.t, s.c, s.at, "GET", "events?"+query+"="+url.QueryEscape(id), "", ""))
		}
		e, err := events.Next()
		testkit.Must(s.t, err)
		switch id = e.ID; e.Type {
		case "end":
			events = nil
		case "gap":
			got += e.Data
		case "":
			got, n = got+e.Data, n-1
		}
	}
	return got, id
}

// do sends one request and returns its response with the whole body.
func (s *httpSite) do(method, path, body string, headers ...string) (*http.Response, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(brokertest.Bounded(s.t), method, s.at.Broker().HTTPURL()+path, strings.NewReader(body))
	testkit.Must(s.t, err)
	r.Header, r.Close = http.Header{"Authorization": {"Bearer " + s.c.Token}}, true
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ":")
		r.Header.Set(name, value)
	}
	response, err := s.c.HTTP().Transport.RoundTrip(r)
	testkit.Must(s.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	testkit.Must(s.t, err)
	return response, string(text)
}

// check sends "METHOD PATH", verifies the status and a part of the body, and returns the response's headers.
func (s *httpSite) check(request, body string, status int, want string, headers ...string) http.Header {
	s.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	response, text := s.do(method, path, body, headers...) //nolint:bodyclose // do closes it
	if response.StatusCode != status || !strings.Contains(text, want) {
		s.t.Errorf("%.200s %.200v: got %d %.300s; want %d %.300s", request, headers, response.StatusCode, text, status, want)
	}
	return response.Header
}

const streamURL = "/v1/streams/dev/default/s/"

func offsetsOf(id string) string {
	offsets, _, _ := strings.Cut(id, "@")
	return offsets
}

func TestHTTPResumesAMemoryStreamAfterARestart(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Memory", 1)
		s.publish("abc")
		_, id := s.follow("from", "earliest", 2)
		s.core.Stop()
		s.core.Start()
		s.publish("de")
		_, end := (&httpSite{t, s.c, s.core, s.core}).follow("from", "earliest", 2)
		for _, resume := range [][2]string{{"from", id}, {"lastEventId", id}, {"from=latest&lastEventId", offsetsOf(id)}} {
			// A relay still has the record c.
			got, last := s.follow(resume[0], resume[1], 2)
			if strings.HasPrefix(got, "c") {
				got, last = s.follow(resume[0], resume[1], 3)
			}
			if !strings.Contains(got, `{"shard":0,"from":`) || !strings.HasSuffix(got, "}de") || last != end {
				t.Errorf("%v: got %s with id %s, want a gap and de with id %s", resume, got, last, end)
			}
		}
		s.at = s.core
		s.check("GET "+streamURL+"events?from="+offsetsOf(id), "", 416, "too_old")
	})
}

func TestHTTPReportsAnEmptyDiskAsAGap(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.publish("abcde")
		_, id := s.follow("from", "earliest", 5)
		s.loseDisk()
		s.create("Durable", 1)
		s.publish("1234567")
		if got, _ := s.follow("from", id, 7); got != `{"shard":0,"from":5,"to":0,"reason":"recreated"}1234567` {
			t.Errorf("got %s", got)
		}
		s.check("GET "+streamURL+"records?from="+id, "", 416, `"reason":"too_old","available":0`)
		if got, _ := s.follow("lastEventId", "5", 2); got != "67" {
			t.Errorf("an id without a tag: got %s", got)
		}
		s.at = s.core
		if got, _ := s.follow("lastEventId", "9", 7); got != `{"shard":0,"from":9,"to":0,"reason":"recreated"}1234567` {
			t.Errorf("an id without a tag, beyond the end: got %s", got)
		}
	})
}

func TestHTTPResumesAfterAVolumeRollback(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, brokertest.WithHTTP)
		s.create("Durable", 1)
		s.publish("ab")
		snapshot := s.core.SnapshotVolume()
		s.publish("cd")
		_, id := s.follow("from", "earliest", 4)
		s.core.Stop()
		s.core.RestoreVolume(snapshot)
		s.core.Start()
		events := ssetest.NewReader(brokertest.HTTPRequest(t, s.c, s.core, "GET", "events", "", id))
		s.publish("e")
		for _, want := range []string{`{"shards":1}`, `{"shard":0,"from":4,"to":2,"reason":"truncated"}`, "e"} {
			if e, err := events.Next(); e.Data != want {
				t.Fatalf("got %+v, %v; want %s", e, err, want)
			}
		}
	})
}

func TestHTTPResumesAfterRecreationWithFewerShards(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 3)
		s.publish("abc")
		_, id := s.follow("from", "earliest", 2)
		_, ofShard := s.follow("shard=0&from", "earliest", 1)
		s.recreate(1)
		s.publish("de")
		testkit.Eventually(t, "the new stream is served", func() bool {
			_, page := s.do("GET", streamURL+"records", "") //nolint:bodyclose // do closes it
			return strings.Contains(page, `"payload":"e"`)
		})
		got, last := s.follow("from", id, 2)
		if got != `{"shard":0,"from":2,"to":4,"reason":"recreated"}de` || offsetsOf(last) != "6" {
			t.Errorf("got %s with id %s", got, last)
		}
		s.check("GET "+streamURL+"events?shard=2&from="+ofShard, "", 400, "no shard 2")
		s.check("GET "+streamURL+"events?from="+offsetsOf(id), "", 400, "no shard 2")
	})
}

// An open response must not continue in a new stream, whose added shards it would miss.
func TestHTTPResponseEndsWhenItsStreamIsReplaced(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		published, source := 0, &eventSource{c: s.c, at: s.at}
		brokertest.KeyedPublisher(t.Context(), t, s.core.Client(), "s", &published)(2)
		source.expect(t, 0, 2)
		s.loseDisk()
		s.create("Durable", 3)
		brokertest.KeyedPublisher(t.Context(), t, s.core.Client(), "s", &published)(20)
		if e, err := source.events.Next(); e.Type != "end" {
			t.Fatalf("got %+v, %v", e, err)
		}
		got, id := s.follow("from", source.id, 20)
		if !strings.HasPrefix(got, `{"shard":0,"from":2,"to":0,"reason":"recreated"}`) || strings.Count(id, ",") != 2 {
			t.Errorf("got %s with id %s", got, id)
		}
	})
}

func TestHTTPHealthChecks(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		for _, path := range []string{"/", "/readyz", "/healthz"} {
			s.check("GET "+path, "", 200, "ok", "Authorization:")
			s.check("HEAD "+path, "", 200, "", "Authorization:")
			s.check("POST "+path, "", 404, "unknown path")
		}
	})
}

func TestHTTPShardCountNamesTheIncarnation(t *testing.T) {
	testkit.Long(t)
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		awaitCount := func(shards int) (incarnation string) {
			testkit.Eventually(t, "the shard count is reported", func() bool {
				var got struct {
					Shards      int
					Incarnation string
				}
				testkit.Must(t, json.NewDecoder(brokertest.HTTPRequest(t, s.c, s.at, "GET", "shards", "", "")).Decode(&got))
				incarnation = got.Incarnation
				return got.Shards == shards
			})
			return incarnation
		}
		s.create("Durable", 2)
		first := awaitCount(2)
		created, err := s.core.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
		testkit.Must(t, err)
		if grown := awaitCount(3); first != created.Incarnation || grown != first {
			t.Errorf("got %q and, after adding a shard, %q; want %q", first, grown, created.Incarnation)
		}
		s.recreate(1)
		if awaitCount(1) == first {
			t.Error("the recreated stream has the same incarnation")
		}
	})
}
