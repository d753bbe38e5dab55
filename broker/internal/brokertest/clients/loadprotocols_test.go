package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/kafkatest"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// loadSite is a broker that leads the stream s, and the broker or relay that a protocol's client connects to.
type loadSite struct {
	t             *testing.T
	c             *simcluster.Cluster
	leader, entry *simcluster.Node
}

// loadPublishers connect and return a function that publishes the record with the given offset.
var loadPublishers = map[string]func(*loadSite) func(offset int) error{
	"QUIC": func(s *loadSite) func(int) error { return s.publisher(s.native(client.TransportQUIC)) },
	"TCP":  func(s *loadSite) func(int) error { return s.publisher(s.native(client.TransportTCP)) },
	"conditional publish": func(s *loadSite) func(int) error {
		cl := s.native(client.TransportTCP)
		return func(offset int) error {
			return cl.PublishIf(s.t.Context(), brokertest.StreamOf("s"), 0, uint64(offset), loadPayload)
		}
	},
	"commit": func(s *loadSite) func(int) error {
		cl := s.native(client.TransportTCP)
		return func(int) error {
			_, err := cl.Commit(s.t.Context(), brokertest.StreamOf("s"), client.Commit{Event: loadPayload})
			return err
		}
	},
	"HTTP": func(s *loadSite) func(int) error {
		do := s.http()
		return func(int) error { return drainBody(do("POST", "records", loadPayload)) }
	},
	"WebSocket": func(s *loadSite) func(int) error {
		socket := brokertest.OpenWebSocket(s.t, s.c, s.entry)
		return func(int) error {
			if _, end := socket.Start(wstest.Request{Op: "POST", Path: brokertest.SocketStream + "records", Body: loadPayload}).Wait(); end.Status != http.StatusOK {
				return fmt.Errorf("publish: %+v", end)
			}
			return nil
		}
	},
	"Kafka": func(s *loadSite) func(int) error {
		k := s.kafka()
		return func(int) error {
			batch := kafkatest.Batch{Producer: -1, Sequence: -1, Records: []kafkatest.Record{{Value: loadPayload}}}
			_, err := k.Produce(s.t.Context(), kafkatest.Partition{Topic: "s"}, batch)
			return err
		}
	},
}

// loadReaders connect, read all records once and stay connected.
var loadReaders = map[string]struct {
	read func(*loadSite) error
	// subscriptions is the number that the metrics report afterwards.
	subscriptions float64
	// exempt is set for shard requests, which the tenant's memory for requests limits instead of its subscriptions.
	exempt bool
}{
	"QUIC": {subscriptions: 1, read: func(s *loadSite) error { return s.subscribe(client.TransportQUIC) }},
	"TCP":  {subscriptions: 1, read: func(s *loadSite) error { return s.subscribe(client.TransportTCP) }},
	"SSE":  {subscriptions: 1, read: func(s *loadSite) error { return readLoadEvents(s.http()("GET", "events?from=earliest", nil)) }},
	"WebSocket": {subscriptions: 1, read: func(s *loadSite) error {
		return readLoadEvents(brokertest.OpenWebSocket(s.t, s.c, s.entry).Start(wstest.Request{Op: "GET", Path: brokertest.SocketStream + "events?from=earliest"}), nil)
	}},
	"Kafka": {subscriptions: 1, read: func(s *loadSite) error {
		k := s.kafka()
		return readLoad(func(from int) (int, error) {
			records, _, err := k.Fetch(s.t.Context(), kafkatest.Partition{Topic: "s"}, int64(from), time.Second)
			return len(records), err
		})
	}},
	"group":               {subscriptions: 1, exempt: true, read: func(s *loadSite) error { return s.poll(false) }},
	"group with metadata": {subscriptions: 1, exempt: true, read: func(s *loadSite) error { return s.poll(true) }},
	"HTTP page":           {read: func(s *loadSite) error { return drainBody(s.http()("GET", "records?from=0", nil)) }},
	"native page": {exempt: true, read: func(s *loadSite) error {
		_, _, err := s.native(client.TransportTCP).Read(s.t.Context(), brokertest.StreamOf("s"), client.ReadConfig{})
		return err
	}},
}

func readLoad(next func(from int) (records int, err error)) error {
	for read := 0; read < loadRecords; {
		n, err := next(read)
		if err != nil {
			return err
		}
		if n == 0 {
			return fmt.Errorf("no record follows the first %d", read)
		}
		read += n
	}
	return nil
}

func readLoadEvents(body io.Reader, err error) error {
	if err != nil {
		return err
	}
	events := ssetest.NewReader(body)
	return readLoad(func(int) (int, error) {
		for {
			if e, err := events.Next(); err != nil || strings.Contains(e.Data, string(loadPayload)) {
				return 1, err
			}
		}
	})
}

func drainBody(body io.Reader, err error) error {
	if err == nil {
		_, err = io.Copy(io.Discard, body)
	}
	return err
}

func (s *loadSite) native(transport client.Transport) *client.Client {
	return s.entry.Client(func(cfg *client.Config) { cfg.Transport = transport })
}

func (s *loadSite) publisher(cl *client.Client) func(int) error {
	return func(int) error {
		_, err := cl.Publish(s.t.Context(), brokertest.StreamOf("s"), client.Message{Key: []byte("k"), Payload: loadPayload})
		return err
	}
}

// fill publishes the records that loadReaders read.
func (s *loadSite) fill() {
	cl := s.leader.Client()
	for i := range loadRecords {
		testkit.Must(s.t, s.publisher(cl)(i))
	}
	testkit.Must(s.t, cl.Close())
}

func (s *loadSite) addShard() {
	_, err := s.leader.Broker().Admin().UpdateStream(s.t.Context(), brokertest.Named("s"), admin.StreamChange{Shards: new(uint32(2))})
	testkit.Must(s.t, err)
}

func (s *loadSite) subscribe(transport client.Transport) error {
	ctx := brokertest.Bounded(s.t)
	sub, err := s.native(transport).Subscribe(ctx, brokertest.StreamOf("s"), client.SubscribeConfig{Start: client.Earliest()})
	if err != nil {
		return err
	}
	return readLoad(func(int) (int, error) {
		events, err := sub.NextBatch(ctx)
		return len(events), err
	})
}

func (s *loadSite) poll(metadata bool) error {
	g := s.native(client.TransportTCP).Group(brokertest.StreamOf("s"), "g")
	return readLoad(func(int) (int, error) {
		got, err := g.Poll(s.t.Context(), 0, client.PollOptions{MaxRecords: loadRecords / 2, Visibility: time.Hour, Metadata: metadata})
		return len(got), err
	})
}

func (s *loadSite) kafka() *kafkatest.Client {
	k := &kafkatest.Client{User: simcluster.Tenant, Token: s.c.Token, Dial: func(ctx context.Context) (net.Conn, error) {
		return s.c.Net.Host(simcluster.ClientHost).DialContext(ctx, "tcp", s.entry.Broker().KafkaAddr().String())
	}}
	s.t.Cleanup(k.Close)
	return k
}

// http returns a function that sends requests on one persistent connection.
func (s *loadSite) http() func(method, path string, body []byte) (io.Reader, error) {
	transport := &http.Transport{DialContext: brokertest.HTTPTransport(s.t, s.c).DialContext, MaxConnsPerHost: 1}
	s.t.Cleanup(transport.CloseIdleConnections)
	return func(method, path string, body []byte) (io.Reader, error) {
		r, err := http.NewRequestWithContext(brokertest.Bounded(s.t), method, s.entry.Broker().HTTPURL()+brokertest.SocketStream+path, bytes.NewReader(body))
		testkit.Must(s.t, err)
		r.Header.Set("Authorization", "Bearer "+s.c.Token)
		response, err := transport.RoundTrip(r)
		testkit.Must(s.t, err)
		s.t.Cleanup(func() { response.Body.Close() })
		if response.StatusCode != http.StatusOK {
			return nil, errors.New(response.Status)
		}
		return response.Body, nil
	}
}
