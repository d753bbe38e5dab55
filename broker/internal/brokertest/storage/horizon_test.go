package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/stream"
	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

func (s *sparseStream) remove(key string) {
	s.t.Helper()
	_, err := s.writer.Publish(s.t.Context(), brokertest.StreamOf("s"), client.Message{Key: []byte(key), Tombstone: true})
	testkit.Must(s.t, err)
	s.keys = append(s.keys, key)
}

// purge follows two records. It deletes the first, and waits until the tombstone at offset 3 has expired.
func (s *sparseStream) purge() {
	s.t.Helper()
	s.publish("third")
	s.remove(s.keys[0])
	s.publish("last")
	s.awaitOffsets(1, 2, 4)
}

// chain returns a relay of a relay, that relay, and the broker.
func (s *sparseStream) chain() []*simcluster.Node {
	near := s.AddRelay("near", []*simcluster.Node{s.core}, brokertest.WithHTTP).Start()
	return []*simcluster.Node{s.AddRelay("far", []*simcluster.Node{near}, brokertest.WithHTTP).Start(), near, s.core}
}

func wantPurged(t *testing.T, op string, err error) {
	t.Helper()
	if e, ok := errors.AsType[*client.CursorError](err); !ok || e.Reason != wire.CursorPurged || e.Available != 0 || !errors.Is(err, client.ErrTooOld) {
		t.Errorf("%s: got %v, want a purged position with offset 0 available", op, err)
	}
}

func TestResumingSubscriberLearnsOfExpiredTombstones(t *testing.T) {
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		ctx, nodes := t.Context(), s.chain()
		s.publish("deleted", "kept")
		old := s.subscribe(nodes[0].Client(), client.SubscribeConfig{Start: client.Earliest()}, 0, 1)
		all, err := s.writer.SubscribeAll(ctx, brokertest.StreamOf("s"), client.StreamConfig{})
		testkit.Must(t, err)
		s.purge()
		for i, n := range nodes {
			c, other := n.Client(), nodes[(i+1)%len(nodes)].Client()
			fresh := s.subscribe(c, client.SubscribeConfig{Start: client.Earliest()}, 1)
			s.subscribe(other, client.SubscribeConfig{Start: client.Resume(fresh.Position(), fresh.Horizon())}, 2, 4)
			s.subscribe(c, client.SubscribeConfig{Start: client.Resume(0, old.Horizon())}, 1, 2, 4)
			s.subscribe(c, client.SubscribeConfig{Start: client.Resume(4, old.Horizon())}, 4)
			var h client.Horizon
			s.want(n.Name+": first page", s.read(c, client.ReadConfig{MaxRecords: 1, Horizon: &h}), []uint64{1})
			s.want(n.Name+": second page", s.read(other, client.ReadConfig{From: 2, Horizon: &h}), []uint64{2, 4})

			for _, keys := range []client.KeyFilter{{}, client.Keys("deleted")} {
				_, err = c.Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Resume(old.Position(), old.Horizon()), Keys: keys})
				wantPurged(t, n.Name+": resume", err)
				_, _, err = c.Read(ctx, brokertest.StreamOf("s"), client.ReadConfig{From: 2, Horizon: new(old.Horizon()), Keys: keys})
				wantPurged(t, n.Name+": page", err)
			}
			_, err = c.SubscribeAll(ctx, brokertest.StreamOf("s"), client.StreamConfig{Positions: all.Positions(), Horizons: all.Horizons()})
			wantPurged(t, n.Name+": resume all shards", err)
		}
	})
}

func TestReconnectingSubscriberLearnsOfExpiredTombstones(t *testing.T) {
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		s.publish("deleted", "kept")
		subs := map[bool]*client.Subscription{}
		for _, skip := range []bool{false, true} {
			sub, err := s.core.Client().Subscribe(t.Context(), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest(), SkipLost: skip})
			testkit.Must(t, err)
			s.wantEvents(sub, 0, 1)
			subs[skip] = sub
		}
		s.core.Stop()
		s.writer = s.core.Start().Client()
		s.purge()
		_, err := subs[false].Next(brokertest.Bounded(t))
		wantPurged(t, "next", err)
		s.wantEvents(subs[true], 2)
		_, err = s.writer.Subscribe(brokertest.Bounded(t), brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Resume(subs[true].Position(), subs[true].Horizon())})
		wantPurged(t, "resume before the gap", err)
		if e, err := subs[true].Next(brokertest.Bounded(t)); err != nil || e.Offset != 4 || e.Gap != 1 {
			t.Errorf("next with SkipLost: got %+v, %v; want offset 4 after a gap of 1", e, err)
		}
	})
}

func TestSlowSubscriptionEndsAtExpiredTombstones(t *testing.T) {
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		s.publish("deleted", "kept")
		sub, err := brokertest.CleanedShard(s.core.Broker()).Subscribe(stream.SubscribeOptions{ID: 1 << 40, Offsets: true})
		testkit.Must(t, err)
		defer sub.Close()
		s.purge()
		if _, status := sub.Next(1<<20, 1<<20); status != stream.Ended || sub.End().Reason != stream.EndTooOld || sub.End().Next != 2 {
			t.Errorf("next: got status %d and %+v, want too_old at offset 2", status, sub.End())
		}
	})
}

// wantFeed checks the data of a feed's events after "start", and returns the last id.
func (s *sparseStream) wantFeed(n *simcluster.Node, id string, want ...string) string {
	s.t.Helper()
	events := ssetest.NewReader(brokertest.HTTPRequest(s.t, s.Cluster, n, "GET", "events?from=earliest", "", id))
	for _, data := range append([]string{`{"shards":1}`}, want...) {
		e, err := events.Next()
		if err != nil || e.Data != data {
			s.t.Fatalf("%s: feed after %q: got %+v, %v; want %s", n.Name, id, e, err, data)
		}
		id = e.ID
	}
	return id
}

func TestHTTPSubscriberLearnsOfExpiredTombstones(t *testing.T) {
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		nodes := s.chain()
		s.publish("deleted", "kept")
		old := s.wantFeed(nodes[0], "", "0", "1")
		s.purge()
		for i, n := range nodes {
			other := nodes[(i+1)%len(nodes)]
			if id := s.wantFeed(other, s.wantFeed(n, "", "1"), "2", "4"); !strings.HasPrefix(id, "5@") {
				t.Errorf("%s: id after the replay: got %q, want offset 5 and no horizon", n.Name, id)
			}
			beforeGap := s.wantFeed(n, old)
			afterGap := s.wantFeed(n, beforeGap, `{"shard":0,"from":2,"to":2,"reason":"purged"}`)
			s.wantFeed(other, afterGap, "2", "4")

			resume := wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events", Headers: map[string]string{"Last-Event-ID": old}}
			events := ssetest.NewReader(brokertest.OpenWebSocket(t, s.Cluster, n).Start(resume))
			brokertest.WantSocketEvent(t, events, "start", "")
			brokertest.WantSocketEvent(t, events, "gap", `"reason":"purged"`)
			brokertest.WantSocketEvent(t, events, "", "2")

			table := ssetest.NewReader(brokertest.HTTPRequest(t, s.Cluster, n, "GET", "events?latest_per_key=true", "", old))
			brokertest.WantSocketEvent(t, table, "start", "")
			brokertest.WantSocketEvent(t, table, "reset", "")
			brokertest.WantSocketEvent(t, table, "", "1")

			var page struct{ Next, Horizon uint64 }
			for _, want := range []uint64{2, 3, 5} {
				path := fmt.Sprintf("records?limit=1&from=%d~%d", page.Next, page.Horizon)
				if err := json.NewDecoder(brokertest.HTTPRequest(t, s.Cluster, n, "GET", path, "", "")).Decode(&page); err != nil || page.Next != want {
					t.Fatalf("%s: %s: got %+v, %v; want next %d", n.Name, path, page, err, want)
				}
			}
			for _, from := range []string{old, "2~0"} {
				r, err := http.NewRequestWithContext(brokertest.Bounded(t), "GET", n.Broker().HTTPURL()+"/v1/streams/dev/default/s/records?from="+from, nil)
				testkit.Must(t, err)
				r.Header, r.Close = http.Header{"Authorization": {"Bearer " + s.Token}}, true
				response, err := s.HTTP().Transport.RoundTrip(r)
				testkit.Must(t, err)
				body, err := io.ReadAll(response.Body)
				testkit.Must(t, errors.Join(err, response.Body.Close()))
				if response.StatusCode != http.StatusRequestedRangeNotSatisfiable || !strings.Contains(string(body), `"purged"`) {
					t.Errorf("%s: page from %s: got %d %s, want 416 and the reason purged", n.Name, from, response.StatusCode, body)
				}
			}
		}
	})
}

func TestGroupCountsExpiredTombstonesAsLost(t *testing.T) {
	simulateSparseStream(t, func(t *testing.T, s *sparseStream) {
		ctx := t.Context()
		consume := func(name string, wantLost uint64, offsets ...uint64) {
			t.Helper()
			g, lost := s.writer.Group(brokertest.StreamOf("s"), name), uint64(0)
			for _, offset := range offsets {
				d, err := g.Poll(ctx, 0, client.PollOptions{MaxRecords: 1, Wait: time.Second})
				if err != nil || len(d) != 1 || d[0].Offset != offset {
					t.Fatalf("poll %s: got %+v, %v; want offset %d", name, d, err, offset)
				}
				lost += d[0].Lost
				testkit.Must(t, g.Ack(ctx, d[0]))
			}
			if lost != wantLost {
				t.Errorf("loss of %s: got %d, want %d", name, lost, wantLost)
			}
		}
		s.publish("deleted", "kept")
		consume("slow", 0, 0, 1)
		_, _, err := s.writer.Group(brokertest.StreamOf("s"), "unstarted").CreateWith(ctx, client.GroupConfig{Start: new(client.Earliest())})
		testkit.Must(t, err)
		s.purge()
		consume("new", 0, 1)
		s.core.Stop()
		s.writer = s.core.Start().Client()
		consume("new", 0, 2, 4)
		consume("unstarted", 0, 1, 2, 4)
		consume("slow", 1, 2, 4)
	})
}

func TestGroupThatReadNothingMissesNoTombstone(t *testing.T) {
	settings := brokertest.EagerCompaction()
	settings.TombstoneLifetime = admin.Duration(time.Second)
	t.Parallel()
	t.Run("created with compaction", func(t *testing.T) { testUnreadGroup(t, settings, settings) })
	t.Run("created before compaction", func(t *testing.T) { testUnreadGroup(t, admin.Compaction{}, settings) })
}

func testUnreadGroup(t *testing.T, initial, settings admin.Compaction) {
	simulateCleaner(t, "Durable", initial, func(t *testing.T, f brokertest.CleanerFixture) {
		f.Publish("a1")
		g := f.Node("a").Client().Group(brokertest.StreamOf("s"), "late")
		_, _, err := g.CreateWith(t.Context(), client.GroupConfig{Start: new(client.Latest())})
		testkit.Must(t, err)
		f.Configure(settings)
		f.Node("a").Stop()
		g = f.Node("a").Start().Client().Group(brokertest.StreamOf("s"), "late")
		for _, round := range []struct {
			publish, remaining string
			lost               uint64
		}{{"b1 b c1", "a1 c1", 0}, {"c d1", "a1 d1", 1}} {
			f.Publish(round.publish)
			f.WantAfter(time.Minute, round.remaining)
			d, err := g.Poll(t.Context(), 0, client.PollOptions{MaxRecords: 1, Wait: time.Second})
			if err != nil || len(d) != 1 || d[0].Lost != round.lost {
				t.Fatalf("poll after %q: got %+v, %v; want one record and %d lost", round.publish, d, err, round.lost)
			}
			testkit.Must(t, g.Ack(t.Context(), d[0]))
		}
	})
}
