package faults_test

import (
	"bufio"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
	"felix.dev/felix/internal/testkit/simnet"
)

const (
	tenant    = simcluster.Tenant
	namespace = "default"
	nodeName  = "n1"
)

// endpoint is the access to a broker, whether it is simulated or a process.
type endpoint struct {
	t      *testing.T
	client client.Config
	admin  *admin.Client
}

// node is a simulated standalone broker.
type node struct {
	*simcluster.Node
	endpoint

	net *simnet.Network
}

// newNode returns a node that is not started yet.
func newNode(t *testing.T, change ...func(*broker.Config)) *node {
	t.Helper()
	c := simcluster.New(t, testkit.Seed(t))
	n := c.AddStandalone(nodeName, change...)
	t.Cleanup(n.Stop)
	return &node{Node: n, endpoint: endpoint{t: t, client: c.ClientConfig(n), admin: n.Admin()}, net: c.Net}
}

func startNode(t *testing.T, change ...func(*broker.Config)) *node {
	t.Helper()
	n := newNode(t, change...)
	n.Start()
	return n
}

// overQUIC is for faults that only affect datagrams.
func overQUIC(c *client.Config) { c.Transport = client.TransportQUIC }

// dial connects a client that is closed with the test.
func (n *endpoint) dial(change ...func(*client.Config)) *client.Client {
	n.t.Helper()
	cfg := n.client
	for _, f := range change {
		f(&cfg)
	}
	c, err := client.Dial(bounded(n.t), cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		if err := c.Close(); err != nil {
			n.t.Errorf("close client: %v", err)
		}
	})
	return c
}

// window sets a client's per-stream receive window to n bytes.
func window(n uint64) func(*client.Config) {
	return func(c *client.Config) { c.StreamWindow = n }
}

func adminName(stream string) admin.Name {
	return admin.Name{Tenant: tenant, Namespace: namespace, Stream: stream}
}

func streamOf(name string) client.Stream { return client.Stream{Namespace: namespace, Name: name} }

// create creates a stream.
func (n *endpoint) create(name string, change ...func(*admin.StreamSpec)) client.Stream {
	n.t.Helper()
	spec := admin.StreamSpec{Name: adminName(name)}
	for _, f := range change {
		f(&spec)
	}
	if _, _, err := n.admin.CreateStream(bounded(n.t), spec, ""); err != nil {
		n.t.Fatal(err)
	}
	return streamOf(name)
}

func memory(s *admin.StreamSpec) { s.Durability = "Memory" }

// queue limits the lag of a stream's subscriptions.
func queue(entries int, bytes int64, onFull string) func(*admin.StreamSpec) {
	return func(s *admin.StreamSpec) { s.Queue = admin.Queue{Entries: entries, Bytes: bytes, OnFull: onFull} }
}

func (n *endpoint) remove(name string) {
	n.t.Helper()
	if err := n.admin.DeleteStream(bounded(n.t), adminName(name)); err != nil {
		n.t.Fatal(err)
	}
}

// shard returns the status of shard 0 of a stream.
func (n *endpoint) shard(name string) admin.Shard {
	n.t.Helper()
	s, err := n.admin.Stream(bounded(n.t), adminName(name))
	if err != nil {
		n.t.Fatal(err)
	}
	return s.Shards[0]
}

// subscriptions returns a stream's subscriptions, ordered by id.
func (n *endpoint) subscriptions(name string) []admin.Subscription {
	n.t.Helper()
	l, err := n.admin.Subscriptions(bounded(n.t), admin.SubscriptionQuery{Stream: adminName(name)})
	if err != nil {
		n.t.Fatal(err)
	}
	return l.Subscriptions
}

// metrics scrapes the broker. The keys are series in the text format, such as `felix_subscriptions{state="live"}`.
func (n *endpoint) metrics() map[string]float64 {
	n.t.Helper()
	req, err := http.NewRequestWithContext(bounded(n.t), http.MethodGet, n.admin.BaseURL+"/metrics", nil)
	if err != nil {
		n.t.Fatal(err)
	}
	resp, err := n.admin.HTTP.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	out := map[string]float64{}
	for s := bufio.NewScanner(resp.Body); s.Scan(); {
		line := s.Text()
		i := strings.LastIndexByte(line, ' ')
		if i < 0 || line[0] == '#' {
			continue
		}
		v, err := strconv.ParseFloat(line[i+1:], 64)
		if err != nil {
			n.t.Fatalf("metrics line %q: %v", line, err)
		}
		out[line[:i]] = v
	}
	return out
}

// sum totals the series of a metric, optionally only those whose labels contain the given texts. A metric without any
// series is assumed to be misspelt, unless it is a per-stream metric.
func sum(metrics map[string]float64, name string, some ...string) (total float64) {
	known := strings.HasPrefix(name, "felix_stream_") || strings.HasPrefix(name, "felix_subscription_")
	defer func() {
		if !known {
			panic("there is no metric " + name)
		}
	}()
	for series, v := range metrics {
		if base, _, _ := strings.Cut(series, "{"); base != name {
			continue
		}
		known = true
		matches := true
		for _, s := range some {
			matches = matches && strings.Contains(series, s)
		}
		if matches {
			total += v
		}
	}
	return total
}

// publisher returns a publisher that is closed with its client.
func publisher(t *testing.T, c *client.Client, s client.Stream, change ...func(*client.PublisherConfig)) *client.Publisher {
	t.Helper()
	var cfg client.PublisherConfig
	for _, f := range change {
		f(&cfg)
	}
	p, err := c.NewPublisher(s, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// single sends each record in its own frame.
func single(c *client.PublisherConfig) { c.MaxBatchRecords = 1 }

// subscribe opens a subscription.
func subscribe(t *testing.T, c *client.Client, s client.Stream, cfg client.SubscribeConfig) *client.Subscription {
	t.Helper()
	sub, err := c.Subscribe(bounded(t), s, cfg)
	if err != nil {
		t.Fatal(fmt.Errorf("subscribe to %s: %w", s, err))
	}
	return sub
}
