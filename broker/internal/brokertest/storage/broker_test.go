package storage

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/broker/internal/lifecycle/datadir"
	"felix.dev/felix/broker/internal/ops/parts"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// With `felix serve --dev`, the context file suffices to publish, subscribe and manage, and records survive a restart.
func TestDevelopmentMode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	r := brokertest.StartDev(t, dir)
	if filepath.IsAbs(r.Dev.CAFile) {
		t.Errorf("ca_file %q does not move with the data directory", r.Dev.CAFile)
	}
	for _, name := range []string{"token", "context.yaml", "key.pem"} {
		info, err := os.Stat(filepath.Join(dir, datadir.DevDir, name))
		if err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	c := r.Client()
	brokertest.PublishNumbers(t, c, brokertest.DevStream, 0, 10)
	brokertest.ReadNumbers(t, c, brokertest.DevStream, client.Earliest(), 0, 10)
	list, err := r.Admin().Streams(brokertest.Bounded(t), "", "")
	if err != nil || len(list) != 1 || list[0].Spec.Name != brokertest.Named(brokertest.DevStream) || list[0].Shards[0].NextOffset != 10 {
		t.Errorf("streams: %+v, %v", list, err)
	}
	ready, err := r.Admin().Readiness(brokertest.Bounded(t))
	if err != nil || !ready.Ready {
		t.Errorf("readiness: %+v, %v", ready, err)
	}
	token := r.Dev.Token
	_ = c.Close()
	r.Stop()

	again := brokertest.StartDev(t, dir)
	again.Dev.Token = token // the signing key is unchanged
	c = again.Client()
	brokertest.PublishNumbers(t, c, brokertest.DevStream, 10, 1)
	brokertest.ReadNumbers(t, c, brokertest.DevStream, client.At(5), 5, 6)
}

func TestMetricsAreServed(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir(), func(c *broker.Config) { c.Version = "v1.2.3" })
	c := r.Client()
	brokertest.PublishNumbers(t, c, brokertest.DevStream, 0, 3)
	brokertest.ReadNumbers(t, c, brokertest.DevStream, client.Earliest(), 0, 3)
	scrape := func() string {
		transport := &http.Transport{}
		defer transport.CloseIdleConnections()
		req, err := http.NewRequestWithContext(brokertest.Bounded(t), http.MethodGet, "http://"+r.Dev.Admin+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	for _, line := range []string{
		"felix_ready 1", "felix_connections 1", `felix_publish_requests_total{result="ok"} 3`, "felix_publish_records_total 3",
		`felix_stream_records_total{stream="dev/default/demo"} 3`, "felix_egress_records_total 3", "felix_connections_accepted_total 1",
		`version="v1.2.3"`, "felix_subscriptions_started_total 1",
	} {
		// Retry, because carried-over totals appear only at the next scrape, and egress is counted after it is sent.
		testkit.Eventually(t, line, func() bool { return strings.Contains(scrape(), line) })
	}
}

// A second broker on the same data directory fails without modifying it.
func TestDataDirectoryIsLocked(t *testing.T) {
	dir := t.TempDir()
	r := brokertest.StartDev(t, dir)
	if _, err := broker.Start(t.Context(), brokertest.DevConfig(dir)); !errors.Is(err, broker.ErrLocked) {
		t.Errorf("second broker: %v", err)
	}
	brokertest.PublishNumbers(t, r.Client(), brokertest.DevStream, 0, 1)
	r.Stop()
	brokertest.StartDev(t, dir)
}

// A failed start releases its resources, so that the next start succeeds.
func TestFailedStartReleasesResources(t *testing.T) {
	dir := t.TempDir()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	cfg := brokertest.DevConfig(dir)
	cfg.Admin.Listen = taken.Addr().String()
	if _, err := broker.Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "admin") {
		t.Fatalf("admin port taken: %v", err)
	}
	r := brokertest.StartDev(t, dir)
	brokertest.PublishNumbers(t, r.Client(), brokertest.DevStream, 0, 1)
}

func TestAdminOverTLS(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir(), func(c *broker.Config) { c.Admin.TLS = true })
	if !strings.HasPrefix(r.Dev.Admin, "https://") {
		t.Errorf("context file names %q", r.Dev.Admin)
	}
}

func TestRunStopsWithItsContext(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- broker.Run(ctx, brokertest.DevConfig(dir)) }()
	testkit.Eventually(t, "it serves", func() bool { _, err := os.Stat(broker.DevContext(dir)); return err == nil })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A broker without a data directory serves Memory streams with a configured certificate.
func TestBrokerWithoutStorage(t *testing.T) {
	first := brokertest.StartDev(t, t.TempDir()) // for its certificate and key file
	jwks := filepath.Join(t.TempDir(), "keys.json")
	set, err := parts.Of(first.Broker).DevKeys.JWKS()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(jwks, set, 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := broker.Start(t.Context(), broker.Config{
		Listen: "127.0.0.1:0", Admin: broker.Admin{Disabled: true}, Auth: broker.Auth{Keys: map[string]string{simcluster.Tenant: jwks}},
		TLS: broker.TLS{CertFile: filepath.Join(first.Dir, datadir.TLSDir, "tls.crt"), KeyFile: filepath.Join(first.Dir, datadir.TLSDir, "tls.key")},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &brokertest.DevBroker{T: t, Dir: first.Dir, Broker: b, Dev: first.Dev}
	r.Dev.Addr = b.Addr().String()
	t.Cleanup(r.Stop)
	if b.AdminAddr() != nil {
		t.Error("there is an admin server")
	}
	if _, _, err := b.Admin().CreateStream(brokertest.Bounded(t), admin.StreamSpec{Name: brokertest.Named("d")}, ""); err == nil {
		t.Error("a durable stream was made without storage")
	}
	st, _, err := b.Admin().CreateStream(brokertest.Bounded(t), admin.StreamSpec{Name: brokertest.Named("m"), Durability: "Memory"}, "")
	if err != nil {
		t.Fatal(err)
	}
	got, err := r.Client().Publish(brokertest.Bounded(t), brokertest.StreamOf("m"), client.Message{Payload: []byte("x")})
	if err != nil || got.Offset != st.Shards[0].NextOffset {
		t.Errorf("%+v, %v", got, err)
	}
}
