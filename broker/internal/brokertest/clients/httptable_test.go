package clients

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
)

const tableQuery = "events?format=json&latest_per_key=true"

// pageTable keeps a stream's current values as the manual's example does.
type pageTable struct {
	site  *httpSite
	query string
	// mayBeCut allows one response to close before its "end" event arrives.
	mayBeCut bool

	body            io.Reader
	events          *ssetest.Reader
	id              string
	values          map[string]string
	synced          bool
	records, resets int
	// origins has the record of each value. shown lists every value that the table has had, as KEY=VALUE.
	origins map[string]pageRecord
	shown   []string
}

type pageRecord struct {
	Shard   uint32 `json:"shard"`
	Offset  uint64 `json:"offset"`
	Key     string `json:"key"`
	Payload string `json:"payload"`
	Null    bool   `json:"null"`
}

func (s *httpSite) openTable(query string) *pageTable {
	return &pageTable{site: s, query: query, values: map[string]string{}, origins: map[string]pageRecord{}}
}

func (p *pageTable) disconnect() {
	if body, ok := p.body.(io.Closer); ok {
		_ = body.Close()
	}
	p.events, p.synced = nil, false
}

// step applies one event, and returns its type.
func (p *pageTable) step() string {
	s := p.site
	s.t.Helper()
	if p.events == nil {
		p.body = brokertest.HTTPRequest(s.t, s.c, s.at, "GET", tableQuery+p.query, "", p.id)
		p.events = ssetest.NewReader(p.body).WithSynced()
	}
	e, err := p.events.Next()
	if err != nil && p.mayBeCut {
		p.mayBeCut = false
		p.disconnect()
		return "end"
	}
	if err != nil {
		s.t.Fatalf("reading the table after %q with the values %v: %v", p.id, p.values, err)
	}
	switch p.id = e.ID; {
	case e.Type == "":
		var r pageRecord
		testkit.Must(s.t, json.Unmarshal([]byte(e.Data), &r))
		if p.values[r.Key], p.records = r.Payload, p.records+1; r.Null {
			delete(p.values, r.Key)
		} else {
			p.origins[r.Key], p.shown = r, append(p.shown, r.Key+"="+r.Payload)
		}
	case e.Type == "oldest" && strings.Contains(p.query, "follow_retention=true"):
		var oldest pageRecord
		testkit.Must(s.t, json.Unmarshal([]byte(e.Data), &oldest))
		maps.DeleteFunc(p.values, func(key, _ string) bool {
			return p.origins[key].Shard == oldest.Shard && p.origins[key].Offset < oldest.Offset
		})
	case e.Type == "reset":
		clear(p.values)
		p.resets++
	case e.Type == "synced" && !p.synced:
		p.synced = true
	case e.Type == "end":
		p.disconnect()
	case e.Type != "start" || !strings.Contains(e.Data, `"latest_per_key":true`):
		s.t.Fatalf("reading the table: got the unexpected event %+v", e)
	}
	return e.Type
}

// wantSynced checks the values at the "synced" event, and the number of resets so far.
func (p *pageTable) wantSynced(want map[string]string, resets int) {
	p.site.t.Helper()
	for !p.synced {
		p.step()
	}
	if !maps.Equal(p.values, want) || p.resets != resets {
		p.site.t.Fatalf("at synced: got %v after %d resets, want %v after %d", p.values, p.resets, want, resets)
	}
}

func (p *pageTable) await(want map[string]string) {
	p.site.t.Helper()
	for !p.synced || !maps.Equal(p.values, want) {
		p.step()
	}
}

// setKeys publishes n updates of each key k0, k1 and so on, and returns the last values.
func (s *httpSite) setKeys(keys, n int, label string) map[string]string {
	s.t.Helper()
	values, lines := map[string]string{}, ""
	for i := range n {
		lines += fmt.Sprintln(label + fmt.Sprint(i))
	}
	for i := range keys {
		key := fmt.Sprint("k", i)
		brokertest.HTTPRequest(s.t, s.c, s.core, "POST", "records?key="+key, lines, "")
		values[key] = fmt.Sprint(label, n-1)
	}
	return values
}

func (s *httpSite) deleteKey(key string) {
	s.t.Helper()
	s.check("POST "+streamURL+"records?tombstone=true&key="+key, "", 200, "")
}

// wantValues checks both routes that return a key's value.
func (s *httpSite) wantValues(want map[string]string) {
	s.t.Helper()
	for key, value := range want {
		if response, got := s.do("GET", streamURL+"value?key="+key, ""); got != value { //nolint:bodyclose // do closes it
			s.t.Errorf("value of %s: got %d %q, want %q", key, response.StatusCode, got, value)
		}
		s.check("GET "+streamURL+"records?last=1&key="+key, "", 200, fmt.Sprintf(`"key":%q,"payload":%q`, key, value))
	}
}

func TestHTTPTableFollowsChangesAndAddedShards(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 2)
		empty := s.openTable("")
		empty.wantSynced(nil, 0)
		want := s.setKeys(8, 20, "a")
		table := s.openTable("&interval=250ms")
		if table.wantSynced(want, 0); table.records != 8 {
			t.Errorf("got %d records, want 8", table.records)
		}
		table.disconnect()
		s.growTo(4)
		maps.Copy(want, s.setKeys(6, 20, "b"))
		s.deleteKey("k7")
		delete(want, "k7")
		table.wantSynced(want, 0)
		empty.await(want)
		s.openTable("").wantSynced(want, 0)
		s.wantValues(want)
		for key, value := range want {
			s.openTable("&key="+key).wantSynced(map[string]string{key: value}, 0)
		}
		text := ssetest.NewReader(brokertest.HTTPRequest(t, s.c, s.at, "GET", "events?latest_per_key=true&key=k7", "", "")).WithSynced()
		brokertest.WantSocketEvent(t, text, "start", "")
		for e := (ssetest.Event{}); e.Type != "tombstone"; {
			if e, _ = text.Next(); e.Type != "tombstone" && e.Data != "a19" {
				t.Fatalf("text format: got %+v, want a tombstone", e)
			}
		}
		brokertest.WantSocketEvent(t, text, "synced", "{}")
	})
}

// Each table is cut off after a different number of events: before the reset, at it, and in the round that follows.
func TestHTTPTableResetsInsteadOfAGap(t *testing.T) {
	for name, lose := range map[string]func(*httpSite){
		"trimmed":   func(s *httpSite) { s.deleteKey("k2"); s.setKeys(1, 1, "x"); s.trimFirstShard(5) },
		"recreated": func(s *httpSite) { s.recreate(2) },
		"restored":  func(s *httpSite) { s.restoreUpTo(2) },
	} {
		t.Run(name, func(t *testing.T) {
			eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
				s.create("Durable", 1)
				old, first := s.setKeys(3, 1, "a"), s.openTable("")
				first.wantSynced(old, 0)
				first.disconnect()
				lose(s)
				time.Sleep(time.Minute) // a relay forgets its copy
				want := s.setKeys(2, 2, "b")
				for cut := range 4 {
					table := s.openTable("")
					table.id, table.values = first.id, maps.Clone(old)
					for range cut + 1 {
						table.step()
					}
					if table.disconnect(); name == "restored" && cut == 1 { // the id still precedes the skipped offsets
						table.wantSynced(want, 2)
					} else {
						table.wantSynced(want, 1)
					}
				}
			})
		})
	}
}

// createExpiring creates the stream s with an age limit.
func TestHTTPTableResetsIfTheLogEndsBeforeItsPosition(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 1)
		want, table := s.setKeys(2, 1, "a"), s.openTable("")
		table.wantSynced(want, 0)
		table.disconnect()
		table.id, table.values["rolled back"] = "1"+table.id, "x"
		table.wantSynced(want, 1)
	})
}

func (s *httpSite) createExpiring(maxAge time.Duration) {
	brokertest.CreateStream(s.t, s.core, admin.StreamSpec{Name: brokertest.Named("s"), Durability: "Durable", Retention: admin.Retention{MaxAge: admin.Duration(maxAge)}})
}

// awaitExpiry waits until a shard has no records.
func (s *httpSite) awaitExpiry(shard int) {
	s.t.Helper()
	testkit.Eventually(s.t, "expired records", func() bool {
		time.Sleep(time.Second)
		_, page := s.do("GET", fmt.Sprint(streamURL, "records?shard=", shard), "") //nolint:bodyclose // do closes it
		return strings.Contains(page, `"records":[]`)
	})
}

func TestHTTPTableResetsWhenRetentionPassesAnOpenResponse(t *testing.T) {
	t.Parallel()
	withoutStream(t, func(_ *testing.T, s *httpSite) {
		s.createExpiring(3 * time.Second)
		old, table := s.setKeys(3, 1, "a"), s.openTable("&interval=25s")
		table.wantSynced(old, 0)
		s.deleteKey("k2")
		s.awaitExpiry(0)
		for table.resets == 0 {
			table.step()
		}
		table.wantSynced(nil, 1)
	})
}

// withoutStream runs a test against a standalone broker.
func withoutStream(t *testing.T, test func(*testing.T, *httpSite)) {
	testkit.Simulate(t, func(t *testing.T) { test(t, newHTTPSite(t, brokertest.WithHTTP)) })
}

// An id without a tag cannot reveal a restore, just as no id reveals a forced promotion.
func TestHTTPTableResetsAcrossSkippedOffsets(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.setKeys(3, 1, "a")
		s.restoreUpTo(2)
		want, table := s.setKeys(1, 1, "b"), s.openTable("")
		want["k1"], table.id = "a0", "2"
		table.wantSynced(want, 1)
		table.disconnect()
		table.wantSynced(want, 1)
	})
}

func TestHTTPTableIgnoresAHole(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		key := keyVisiting(map[uint32]uint32{2: 1})
		s.create("Durable", 1)
		s.postNumbers(key, 0, 1, 1)
		s.growTo(2)
		s.postNumbers(key, 1, 4, 1)
		_, err := s.core.Client().Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Shard: 1, Before: 2})
		testkit.Must(t, err)
		want := map[string]string{key: "3"}
		for _, query := range []string{"", "&key=" + key} {
			table := s.openTable(query)
			table.wantSynced(want, 0)
			table.disconnect()
			table.wantSynced(want, 0)
		}
		s.wantValues(want)
	})
}

func TestHTTPTableWithMixedWriters(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		want, open := s.setKeys(12, 30, "a"), s.openTable("")
		open.wantSynced(want, 0)
		for i := range 12 {
			key := fmt.Sprint("k", i)
			s.produceLike(wire.RoutingCRC32, 4, key, i)
			if want[key] = fmt.Sprint(i); i%2 == 0 {
				s.postNumbers(key, 100, 101, 1)
				want[key] = "100"
			}
		}
		s.deleteKey("k1")
		delete(want, "k1")
		s.check("GET "+streamURL+"value?key=k1", "", 404, "key_not_found")
		s.wantValues(want)
		table := s.openTable("")
		if table.wantSynced(want, 0); table.records != 12 {
			t.Errorf("got %d records, want one for each of 12 keys", table.records)
		}
		table.disconnect()
		table.wantSynced(want, 0)
		open.mayBeCut = true // the broker does not wait for the client when it detects a disagreement
		for open.resets == 0 {
			open.step()
		}
		open.wantSynced(want, 1)
	})
}

func TestHTTPTableOfAKafkaProducerHasOneRecordForEachKey(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		want := map[string]string{}
		for i := range 40 {
			key := fmt.Sprint("k", i%8)
			s.produceLike(wire.RoutingMurmur2, 4, key, i)
			want[key] = fmt.Sprint(i)
		}
		table := s.openTable("")
		if table.wantSynced(want, 0); table.records != len(want) {
			t.Errorf("got %d records, want %d", table.records, len(want))
		}
		s.wantValues(want)
	})
}

// wantHistory checks how many records precede the "synced" event, by query.
func (s *httpSite) wantHistory(counts map[string]int) {
	t := s.t
	t.Helper()
	for query, want := range counts {
		events, got := ssetest.NewReader(brokertest.HTTPRequest(t, s.c, s.at, "GET", "events?"+query, "", "")).WithSynced(), -1
		for e, err := events.Next(); e.Type != "synced"; e, err = events.Next() {
			if got++; err != nil {
				t.Fatalf("%s: %v after %d records", query, err, got)
			}
		}
		if got != want {
			t.Errorf("%s: got %d records before synced, want %d", query, got, want)
		}
	}
}

func TestHTTPSyncedFollowsTheHistory(t *testing.T) {
	eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
		s.create("Durable", 2)
		s.wantHistory(map[string]int{"": 0, "from=earliest": 0, "last=3": 0, "key=k1&from=earliest": 0})
		s.setKeys(4, 3, "a")
		s.growTo(4) // the logs end with seals
		s.wantHistory(map[string]int{"": 0, "from=earliest": 12, "key=k1&from=earliest": 3, "key=k1&last=2": 2, "shard=3&from=earliest": 0})
		time.Sleep(time.Minute)
		since := time.Now().UTC().Format(time.RFC3339)
		s.setKeys(4, 1, "b")
		s.wantHistory(map[string]int{"from=earliest": 16, "since=" + since: 4, "key_prefix=k&from=earliest": 16, "key=none&from=earliest": 0})
		s.produceLike(wire.RoutingCRC32, 4, disputedKey(), 1) // replays now merge
		s.wantHistory(map[string]int{"": 0, "from=earliest": 17})
	})
}

func TestHTTPTableAndValueRequests(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 4)
		s.createCache("Durable", 1)
		s.check("POST "+streamURL+"records?key=%FF", "<html>", 200, "")
		s.check("POST "+streamURL+"records?key=", "empty key", 200, "")
		s.check("POST "+streamURL+"records?key=blank", "", 200, "")
		s.setKeys(2, 1, "a")
		header := s.check("GET "+streamURL+"value?key_base64=_w", "", 200, "<html>")
		if got := header.Get("Content-Type") + " " + header.Get("X-Content-Type-Options"); got != "application/octet-stream nosniff" {
			t.Errorf("a value's headers: got %q, want opaque bytes and nosniff", got)
		}
		for _, c := range []struct {
			path   string
			status int
			want   string
		}{
			{"value?key=", 200, "empty key"},
			{"value?key=blank", 200, ""},
			{"value?key=k1&format=json", 200, `"key":"k1","payload":"a0"}`},
			{"value?key=absent", 404, "key_not_found"},
			{"value", 400, "exactly one"},
			{"events?latest_per_key=true&last=1", 400, "would omit keys"},
			{"value?key=a&key_base64=YQ", 400, "exactly one"},
			{"value?key=a&key=b", 400, "repeated"},
			{"value?key_base64=!", 400, "must be base64"},
			{"value?key=a&format=xml", 400, "text or json"},
			{"records?key=absent&last=1", 200, `"records":[]`},
			{"records?key=k1&last=2", 400, "/value"},
			{"events?latest_per_key=1", 400, "true or false"},
			{"events?interval=1s", 400, "requires latest_per_key"},
			{"events?latest_per_key=true&interval=5", 400, "such as 250ms"},
			{"events?latest_per_key=true&interval=-1s", 400, "such as 250ms"},
			{"events?latest_per_key=true&interval=1000h", 400, "at most"},
		} {
			s.check("GET "+streamURL+c.path, "", c.status, c.want)
		}
		s.check("GET "+cacheURL+"events?latest_per_key=true", "", 400, "snapshot=true")
		if _, body := s.do("GET", "/v1/streams/dev/default/missing/value?key=k", ""); !strings.Contains(body, "not_found") || strings.Contains(body, "key_not_found") { //nolint:bodyclose // do closes it
			t.Errorf("a missing stream: got %s, want not_found with another reason than a missing key", body)
		}
		grant := "&access_token=" + s.c.Mint("stream.read:key:dev/default/s/k1")
		for path, status := range map[string]int{"value?key=k1": 200, "value?key=k0": 403, "records?key=k0&last=1": 403, tableQuery: 403} {
			s.check("GET "+streamURL+path+grant, "", status, cmp.Or(map[int]string{200: "a0"}[status], "forbidden"), "Authorization:")
		}
	})
}

// The event id has no horizon for a shard that was added later.
func TestHTTPTableResetsForExpiredTombstonesOfAnAddedShard(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.createForgetful()
		key := keyVisiting(map[uint32]uint32{2: 1})
		s.postNumbers(key, 0, 1, 1)
		tables := []*pageTable{s.openTable("&key_prefix=" + key), s.openTable("&key=" + key)}
		for _, table := range tables {
			table.wantSynced(map[string]string{key: "0"}, 0)
			table.disconnect()
		}
		s.growTo(2)
		s.deleteKey(key)
		for i := range 8 { // compaction keeps a shard's last record
			s.postNumbers(fmt.Sprint("other", i), 0, 1, 1)
		}
		s.trimFirstShard(1) // releases the tombstone
		time.Sleep(2 * time.Minute)
		if _, page := s.do("GET", streamURL+"records?shard=1", ""); strings.Contains(page, `"null"`) { //nolint:bodyclose // do closes it
			t.Fatalf("shard 1: got %s, want no tombstone", page)
		}
		for _, table := range tables {
			table.wantSynced(nil, 1)
			table.disconnect()
			table.wantSynced(nil, 1)
		}
	})
}

func TestViewMetricsCountMemoryAndScans(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, brokertest.WithHTTP)
		s.create("Durable", 1)
		values := s.setKeys(20, 2, "a")
		load := func(what string, wantBytes bool, wantMisses float64) {
			s.openTable("").wantSynced(values, 0)
			metric := func(name string) float64 { return brokertest.Metric(t, s.core, "felix_view_"+name) }
			if bytes, fills, misses := metric("bytes"), metric("fills_total"), metric("misses_total"); (bytes > 0) != wantBytes || fills != 1 || misses != wantMisses {
				t.Errorf("%s: got %v bytes, %v fills and %v misses, want bytes %v, 1 fill and %v misses", what, bytes, fills, misses, wantBytes, wantMisses)
			}
		}
		load("first load", true, 0)
		budget := s.core.Memory()
		limit := budget.Limit()
		budget.Resize(1 << 10)
		budget.Resize(limit)
		load("load after an eviction", false, 1)
	})
}
