package broker_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/catalog"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/vfs"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

const (
	testWait  = testkit.Timeout
	tenant    = simcluster.Tenant // also that of development mode
	devStream = broker.DevStream
)

// bounded returns a context that ends after testWait.
func bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testWait)
	t.Cleanup(cancel)
	return ctx
}

// running is a broker in development mode on free ports, using any existing data in dir.
type running struct {
	t      *testing.T
	dir    string
	broker *broker.Broker
	dev    broker.DevContextFile
}

func devConfig(dir string) broker.Config {
	return broker.Config{
		DataDir: dir, Dev: true, Listen: "127.0.0.1:0", Admin: broker.Admin{Listen: "127.0.0.1:0"},
		Streams: broker.StreamDefaults{SegmentBytes: 1 << 20},
	}
}

func run(t *testing.T, dir string, change ...func(*broker.Config)) *running {
	t.Helper()
	cfg := devConfig(dir)
	for _, f := range change {
		f(&cfg)
	}
	b, err := broker.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	r := &running{t: t, dir: dir, broker: b}
	t.Cleanup(r.stop)
	doc, err := vfs.ReadFile(vfs.OS, broker.DevContext(dir))
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict(doc, &r.dev); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *running) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), testWait)
	defer cancel()
	if err := r.broker.Shutdown(ctx); err != nil {
		r.t.Error(err)
	}
	if err := r.broker.Wait(); err != nil {
		r.t.Error(err)
	}
}

// withLongTimeouts prevents a client from treating a broker on a busy host as down.
func withLongTimeouts(cfg client.Config) client.Config {
	cfg.DialTimeout, cfg.IdleTimeout, cfg.SilenceTimeout = 10*time.Second, 30*time.Second, 30*time.Second
	return cfg
}

// client connects in the same way as the felix command.
func (r *running) client() *client.Client {
	r.t.Helper()
	c, err := client.Dial(bounded(r.t), withLongTimeouts(client.Config{
		Addrs: []string{r.dev.Addr}, Tenant: r.dev.Tenant, Token: r.dev.Token,
		CAFile: filepath.Join(r.dir, datadir.DevDir, r.dev.CAFile),
	}))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (r *running) admin() *admin.Client {
	transport := &http.Transport{}
	r.t.Cleanup(transport.CloseIdleConnections)
	return &admin.Client{BaseURL: "http://" + r.dev.Admin, Token: r.dev.Token, HTTP: &http.Client{Transport: transport}}
}

func named(stream string) admin.Name {
	return admin.Name{Tenant: tenant, Namespace: catalog.DefaultNamespace, Stream: stream}
}

func (r *running) create(spec admin.StreamSpec) admin.Stream {
	r.t.Helper()
	st, created, err := r.admin().CreateStream(bounded(r.t), spec, "")
	if err != nil || !created {
		r.t.Fatalf("create %s: created %v, %v", spec.Name, created, err)
	}
	return st
}

func streamOf(name string) client.Stream {
	return client.Stream{Namespace: catalog.DefaultNamespace, Name: name}
}

// publishNumbers publishes n records whose payloads are their expected offsets, starting at first.
func publishNumbers(t *testing.T, c *client.Client, stream string, first, n int) {
	t.Helper()
	for i := first; i < first+n; i++ {
		got, err := c.Publish(bounded(t), streamOf(stream), client.Message{Payload: fmt.Append(nil, i)})
		if err != nil || !got.HasOffset || got.Offset != uint64(i) {
			t.Fatalf("publish %d: %+v, %v", i, got, err)
		}
	}
}

// readNumbers subscribes and reads n records of publishNumbers.
func readNumbers(t *testing.T, c *client.Client, stream string, from client.Start, first, n int) {
	t.Helper()
	sub, err := c.Subscribe(bounded(t), streamOf(stream), client.SubscribeConfig{Start: from})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Close() }()
	expectNumbers(t, sub, first, n)
}

func expectNumbers(t *testing.T, sub *client.Subscription, first, n int) {
	t.Helper()
	for i := first; i < first+n; i++ {
		e, err := sub.Next(bounded(t))
		if err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
		if e.Offset != uint64(i) || string(e.Payload) != fmt.Sprint(i) {
			t.Fatalf("record %d: got offset %d, %q", i, e.Offset, e.Payload)
		}
	}
}
