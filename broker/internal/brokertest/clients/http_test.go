package clients

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
)

// eventSource reconnects like a browser.
type eventSource struct {
	c      *simcluster.Cluster
	at     *simcluster.Node
	events *ssetest.Reader
	id     string
}

// expect reads the payloads in [from, to), each exactly once.
func (s *eventSource) expect(t *testing.T, from, to int) {
	t.Helper()
	unread := map[string]bool{}
	for i := from; i < to; i++ {
		unread[fmt.Sprint(i)] = true
	}
	for len(unread) > 0 {
		if s.events == nil {
			s.events = ssetest.NewReader(brokertest.HTTPRequest(t, s.c, s.at, "GET", "events?from=earliest", "", s.id))
		}
		e, err := s.events.Next()
		switch s.id = e.ID; {
		case e.Type == "end":
			s.events = nil
		case e.Type != "start" && !unread[e.Data]:
			t.Fatalf("%s: got %+v, %v; want one of %v", s.at.Name, e, err, unread)
		}
		delete(unread, e.Data)
	}
}

func TestHTTPAcrossLeaderChangesAndAddedShards(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		c.create("s", "Quorum", 1)
		c.lead(c.z)
		sources := []*eventSource{{c: c.Cluster, at: c.a}, {c: c.Cluster, at: c.b}, {c: c.Cluster, at: c.z}}
		published := 0
		publish := brokertest.KeyedPublisher(t.Context(), t, c.client(), "s", &published)
		var firstID string
		for _, change := range []func(){
			func() {},
			func() { firstID = sources[2].id; c.lead(c.a) },
			func() {
				_, err := c.a.Broker().Admin().UpdateStream(brokertest.Bounded(t), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(3))})
				testkit.Must(t, err)
			},
			func() { c.lead(c.z) },
			func() { c.z.Stop(); sources[2].at = c.b },
		} {
			change()
			publish(12)
			for _, s := range sources {
				s.expect(t, published-12, published)
			}
		}
		if id := sources[0].id; strings.Count(id, ",") != 2 || strings.HasSuffix(offsetsOf(id), ",") {
			t.Errorf("the id %q does not cover the added shards", id)
		}
		(&eventSource{c: c.Cluster, at: c.a, id: firstID}).expect(t, 12, published)
		for _, b := range []*simcluster.Node{c.a, c.b} {
			if page, err := io.ReadAll(brokertest.HTTPRequest(t, c.Cluster, b, "GET", "records?limit=12", "", "")); !strings.Contains(string(page), `"payload":"11"}]`) {
				t.Errorf("%s: got %s, %v", b.Name, page, err)
			}
		}
	})
}

func TestHTTPOnARelay(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, brokertest.WithHTTP).Start()
		source := &eventSource{c: c, at: relay}
		for i := range 20 {
			if i == 5 {
				_, err := core.Broker().Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
				testkit.Must(t, err)
			}
			var shard, offset int
			_, err := fmt.Fscanf(brokertest.HTTPRequest(t, c, relay, "POST", fmt.Sprint("records?key=", i), fmt.Sprint(i), ""), `{"shard":%d,"offset":%d`, &shard, &offset)
			testkit.Must(t, err)
			source.expect(t, i, i+1)
			page, err := io.ReadAll(brokertest.HTTPRequest(t, c, relay, "GET", fmt.Sprintf("records?shard=%d&from=%d", shard, offset), "", ""))
			if !strings.Contains(string(page), fmt.Sprintf(`"payload":"%d"}]`, i)) {
				t.Fatalf("record %d: got %s, %v", i, page, err)
			}
		}
	})
}

func TestHTTPReportsRemovedRecordsOfAddedShard(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c, core := brokertest.StartCore(t)
		relay := c.AddRelay("relay", []*simcluster.Node{core}, brokertest.WithHTTP).Start()
		_, err := core.Broker().Admin().UpdateStream(ctx, brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
		testkit.Must(t, err)
		writer, published := core.Client(), 0
		brokertest.KeyedPublisher(ctx, t, writer, "s", &published)(20)
		_, err = writer.Trim(ctx, brokertest.StreamOf("s"), client.Trim{Shard: 1, Before: 2})
		testkit.Must(t, err)
		for lastEventID, want := range map[string]string{"0": `{"shard":1,"from":0,"to":2}`, "": ""} {
			events, gaps := ssetest.NewReader(brokertest.HTTPRequest(t, c, relay, "GET", "events?from=earliest", "", lastEventID)), ""
			for unread := published - 2; unread > 0; {
				e, err := events.Next()
				testkit.Must(t, err)
				if e.Type == "gap" {
					gaps += e.Data
				} else if e.Type != "start" {
					unread--
				}
			}
			if gaps != want {
				t.Errorf("Last-Event-ID %q: got gaps %q, want %q", lastEventID, gaps, want)
			}
		}
	})
}

// A relay responds with 413 to a batch that exceeds the upstream's limits or does not fit in a forwarded frame.
func TestHTTPOnARelayRejectsOversizedBatches(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		ctx, c := brokertest.Bounded(t), brokertest.NewCluster(t)
		core := c.AddStandalone("core", func(cfg *broker.Config) { cfg.Limits.MaxRecordBytes, cfg.Limits.MaxBatchBytes = 1000, 5000 }).Start()
		brokertest.CreateStream(t, core, admin.StreamSpec{Name: brokertest.Named("s")})
		relay := c.AddRelay("relay", []*simcluster.Node{core}, brokertest.WithHTTP).Start()
		for name, body := range map[string]string{
			"record": strings.Repeat("x", 1001),
			"batch":  strings.Repeat(strings.Repeat("x", 999)+"\n", 6),
			"frame":  strings.Repeat("x", wire.MaxRecord),
		} {
			r, err := http.NewRequestWithContext(ctx, "POST", relay.Broker().HTTPURL()+"/v1/streams/dev/default/s/records", strings.NewReader(body))
			testkit.Must(t, err)
			r.Header, r.Close = http.Header{"Authorization": {"Bearer " + c.Token}, "Content-Type": {"application/x-ndjson"}}, true
			response, err := c.HTTP().Transport.RoundTrip(r)
			testkit.Must(t, err)
			text, err := io.ReadAll(response.Body)
			response.Body.Close()
			if response.StatusCode != http.StatusRequestEntityTooLarge || !strings.Contains(string(text), `"retry":"fatal"`) {
				t.Errorf("%s: got %d %s, %v", name, response.StatusCode, text, err)
			}
		}
		page, err := io.ReadAll(brokertest.HTTPRequest(t, c, relay, "POST", "records", "fits", ""))
		if !strings.Contains(string(page), `"offset":0`) {
			t.Errorf("the first stored record: got %s, %v", page, err)
		}
	})
}

func TestDevHTTPIsPlainOnlyOnLoopback(t *testing.T) {
	for listen, want := range map[string]string{":80": "127.0.0.1:80 true", "[::1]:80": "[::1]:80 true", "0.0.0.0:80": "0.0.0.0:80 false"} {
		if h := (broker.Config{Dev: true, HTTP: &broker.HTTP{Listen: listen}}).Effective().HTTP; fmt.Sprintf("%s %v", h.Listen, h.Plaintext) != want {
			t.Errorf("%s: got %+v, want %s", listen, h, want)
		}
	}
}

func TestHTTPReplaysALargeBatchFromTheLog(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		_, c, core := brokertest.StartCore(t)
		const count = 40000
		var lines strings.Builder
		for i := range count {
			fmt.Fprintln(&lines, i)
		}
		core.Stop()
		brokertest.WithHTTP(&core.Config)
		brokertest.HTTPRequest(t, c, core.Start(), "POST", "records", lines.String(), "")
		core.Stop()
		core.Start()
		(&eventSource{c: c, at: core}).expect(t, 0, count)
		(&eventSource{c: c, at: core, id: "12345"}).expect(t, 12345, count)
	})
}

func TestHTTPAfterARestartWhileAnotherBrokerIsDown(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		c.create("s", "Quorum", 1)
		c.lead(c.a)
		published := 0
		brokertest.KeyedPublisher(t.Context(), t, c.client(), "s", &published)(3)
		c.z.Stop()
		c.b.Stop()
		c.b.Start()
		c.lead(c.a)
		(&eventSource{c: c.Cluster, at: c.b}).expect(t, 0, published)
	})
}
