package clients

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
)

// The operator needs no token, and its CA can be changed while the broker serves.
func TestOperatorByCertificate(t *testing.T) {
	testkit.Long(t)
	old, next := testkit.NewCA(t, "clients"), testkit.NewCA(t, "clients")
	file := filepath.Join(t.TempDir(), "ca.crt")
	testkit.WriteCAs(t, file, old)
	r := brokertest.StartDev(t, t.TempDir(), func(c *broker.Config) { c.Admin.TLS, c.Admin.ClientCAFile = true, file })
	as := func(certs ...tls.Certificate) error {
		pool := x509.NewCertPool()
		text, err := os.ReadFile(r.Broker.CAFile())
		if err != nil || !pool.AppendCertsFromPEM(text) {
			t.Fatal(err)
		}
		client := admin.Client{BaseURL: "https://" + r.Broker.AdminAddr().String(), HTTP: &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: certs, ServerName: "localhost"},
		}}}
		_, err = client.Streams(brokertest.Bounded(t), "", "")
		return err
	}
	if err := as(old.Client(admin.OperatorURI)); err != nil {
		t.Error(err)
	}
	if err := as(); !errors.Is(err, &admin.Error{Code: admin.CodeUnauthenticated}) {
		t.Errorf("without a certificate: got %v", err)
	}
	if err := as(next.Client(admin.OperatorURI)); err == nil {
		t.Error("of a CA that is not trusted: accepted")
	}
	testkit.WriteCAs(t, file, old, next)
	testkit.Eventually(t, "both are trusted", func() bool { return as(next.Client(admin.OperatorURI)) == nil })
	if err := as(old.Client(admin.OperatorURI)); err != nil {
		t.Error(err)
	}
	testkit.WriteCAs(t, file, next)
	testkit.Eventually(t, "the old one is not trusted any more", func() bool { return as(old.Client(admin.OperatorURI)) != nil })
	if err := as(next.Client(admin.OperatorURI)); err != nil {
		t.Error(err)
	}
}

func TestHealthPort(t *testing.T) {
	r := brokertest.StartDev(t, t.TempDir(), func(c *broker.Config) { c.Health.Listen = "127.0.0.1:0" })
	base := "http://" + r.Broker.HealthAddr().String()
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 200, "/metrics": 200, "/v1/streams": 404} {
		if got, body := brokertest.HTTPGet(brokertest.Bounded(t), t, r.Admin().HTTP, base+path); got != want {
			t.Errorf("%s: got %d, %s", path, got, body)
		}
	}
	if _, body := brokertest.HTTPGet(brokertest.Bounded(t), t, r.Admin().HTTP, base+"/metrics"); !strings.Contains(body, "felix_") {
		t.Errorf("no metrics in %.200q", body)
	}
}

// A broker that waits for an unreachable cluster passes its liveness probe, because a restart would not help.
func TestLivenessDoesNotDependOnOthers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		b := brokertest.AddMember(c, "a", func(cfg *broker.Config) {
			cfg.Cluster.Join = []string{c.Net.FreeAddr("absent")}
			cfg.Health.Listen = c.Net.FreeAddr("a")
		})
		ctx, started := t.Context(), brokertest.StartInBackground(b)
		base := "http://" + b.Config.Health.Listen
		testkit.Eventually(t, "the broker lives and is not ready", func() bool {
			live, _ := brokertest.HTTPGet(ctx, t, c.HTTP(), base+"/healthz")
			ready, body := brokertest.HTTPGet(ctx, t, c.HTTP(), base+"/readyz")
			return live == http.StatusOK && ready == http.StatusServiceUnavailable && strings.Contains(body, "cluster")
		})
		if err := <-started; err == nil {
			t.Error("it started without a cluster")
		}
	})
}

func TestIneffectiveAdminConfigIsRejected(t *testing.T) {
	for _, tc := range []struct {
		change func(*broker.Config)
		want   string
	}{
		{func(c *broker.Config) { c.Admin.ClientCAFile = "ca.crt" }, "client_ca_file"},
		{func(c *broker.Config) { c.Admin = broker.Admin{ClientCAFile: "ca.crt", TLS: true, Disabled: true} }, "client_ca_file"},
		{func(c *broker.Config) { c.Health.Listen = "8080" }, "health: listen"},
	} {
		c := broker.Config{Dev: true}
		tc.change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v", tc.want, err)
		}
	}
}
