package clients

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// updateKeys publishes 100 keys at each period until stop is called. A payload is the key, a space and the time in Unix
// milliseconds. keyOf returns the key of the nth record, and after is called with the number of records so far.
func (s *httpSite) updateKeys(period time.Duration, keyOf func(n int) int, after func(n int)) (stop func()) {
	p, err := s.core.Client().NewPublisher(brokertest.StreamOf("s"), client.PublisherConfig{})
	testkit.Must(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for n := 0; ctx.Err() == nil; time.Sleep(period) {
			for range 100 {
				key := fmt.Append(nil, keyOf(n))
				if _, err := p.Publish(s.t.Context(), client.Message{Key: key, Keyed: true, Payload: fmt.Appendf(nil, "%s %d", key, time.Now().UnixMilli())}); err != nil {
					s.t.Errorf("publishing record %d: %v", n, err)
					return
				}
				n++
			}
			after(n)
		}
	})
	return func() {
		cancel()
		publisher.Wait()
	}
}

// shortReader returns credit as its events are consumed, instead of when they enter a buffer.
type shortReader struct{ io.Reader }

func (r shortReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 64)]) }

func TestSlowWebSocketTableHasRecentValues(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	withLargeRecords(t, 0, 0, func(t *testing.T, s *httpSite) {
		defer s.updateKeys(50*time.Millisecond, func(n int) int { return n % 100 }, func(int) {})()
		call := brokertest.OpenWebSocket(t, s.c, s.at).Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?latest_per_key=true"})
		events, written, oldest := ssetest.NewReader(shortReader{call}), map[string]time.Time{}, time.Duration(0)
		brokertest.WantSocketEvent(t, events, "start", "")
		for range 15 * 200 {
			e, err := events.Next()
			key, text, _ := strings.Cut(e.Data, " ")
			millis, parseErr := strconv.ParseInt(text, 10, 64)
			if err != nil || parseErr != nil {
				t.Fatalf("got %+v, %v; want a record", e, err)
			}
			if previous, ok := written[key]; ok {
				oldest = max(oldest, time.Since(previous))
			}
			written[key] = time.UnixMilli(millis)
			time.Sleep(time.Second / 200)
		}
		if t.Logf("the oldest value was %v old in simulated time", oldest); oldest > 3*time.Second || len(written) != 100 {
			t.Errorf("got %d keys and a value that was %v old, want 100 and at most 3s", len(written), oldest)
		}
	})
}

func TestWebSocketTableHasFullCreditUntilSynced(t *testing.T) {
	t.Parallel()
	withLargeRecords(t, 10, 10<<10, func(t *testing.T, s *httpSite) {
		call := brokertest.OpenWebSocket(t, s.c, s.at).Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?latest_per_key=true"})
		time.Sleep(time.Second)
		s.postNumbers("later", 1, 2, 1)
		body, _ := call.Wait() // returns no credit, so the next write times out
		if _, rest, synced := strings.Cut(body, "event: synced\ndata: {}\n"); !synced || strings.Contains(rest, "data:") {
			t.Errorf("without returning credit: got %d bytes that end with %q, want synced as the last event", len(body), body[max(len(body)-80, 0):])
		}
	})
}

// The credit stays overdrawn for longer than the slow-consumer timeout.
func TestWebSocketTableThatReturnsCreditSlowlyIsNotEnded(t *testing.T) {
	t.Parallel()
	withLargeRecords(t, 1, 20<<10, func(t *testing.T, s *httpSite) {
		socket := brokertest.OpenWebSocket(t, s.c, s.at)
		call := socket.Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?latest_per_key=true", Credit: 512})
		var got []byte
		for part := make([]byte, 256); !strings.Contains(string(got), "synced"); time.Sleep(3 * time.Second) {
			n, err := call.Read(part)
			if got = append(got, part[:n]...); err != nil {
				t.Fatalf("got %v after %d bytes, want the record and synced", err, len(got))
			}
		}
	})
}

func TestHTTPTableSyncsWhileRetentionRemovesRecords(t *testing.T) {
	testkit.Long(t)
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		trimmer := s.core.Client()
		defer s.updateKeys(20*time.Millisecond, func(n int) int { return n }, func(n int) {
			if _, err := trimmer.Trim(t.Context(), brokertest.StreamOf("s"), client.Trim{Before: uint64(max(n-1000, 0))}); err != nil {
				t.Errorf("trimming after %d records: %v", n, err)
			}
		})()
		time.Sleep(500 * time.Millisecond)
		table := s.openTable("")
		for attempt := range 3 {
			for !table.synced && table.resets < 10 {
				table.step()
			}
			if !table.synced || len(table.values) < 500 {
				t.Fatalf("request %d: got %d keys after %d resets, want the retained keys and synced", attempt, len(table.values), table.resets)
			}
			table.disconnect()
			time.Sleep(500 * time.Millisecond)
		}
	})
}

// The added shard waits for the first, whose record exceeds the credit, while its own record expires.
func TestWebSocketTableNeedsNoResetForAShardThatItHasNotRead(t *testing.T) {
	t.Parallel()
	withoutStream(t, func(t *testing.T, s *httpSite) {
		s.createExpiring(3 * time.Second)
		s.postNumbers("large", 1, 2, 20<<10)
		s.growTo(2)
		s.postNumbers(keyVisiting(map[uint32]uint32{2: 1}), 2, 3, 1)
		call := brokertest.OpenWebSocket(t, s.c, s.at).Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?latest_per_key=true", Credit: 8 << 10})
		s.awaitExpiry(1)
		events := ssetest.NewReader(call).WithSynced()
		for _, want := range [][2]string{{"start", ""}, {"", "1"}, {"synced", ""}} {
			brokertest.WantSocketEvent(t, events, want[0], want[1])
		}
	})
}

func TestHTTPTableAndSyncedOnEveryBrokerOfACluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, durability := range []string{"Quorum", "Durable"} {
		t.Run(durability, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newHiddenCluster(t, brokertest.WithHTTP)
				c.create("s", durability, 1)
				core := &httpSite{t: t, c: c.Cluster, core: c.a, at: c.a}
				open := core.openTable("")
				for round, leader := range []*simcluster.Node{c.z, c.b} {
					want := core.setKeys(3, 5, fmt.Sprint(round))
					c.lead(leader) // the log ends with a control record
					open.await(want)
					for _, at := range []*simcluster.Node{c.a, c.b, c.z} {
						s := &httpSite{t: t, c: c.Cluster, core: c.a, at: at}
						s.wantValues(want)
						s.openTable("").wantSynced(want, 0)
						s.wantHistory(map[string]int{"": 0, "from=earliest": 15 * (round + 1), "key=k1&last=2": 2})
					}
				}
			})
		})
	}
}
