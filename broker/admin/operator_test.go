package admin

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/internal/testkit"
)

// The operator's client certificate grants every permission. Clients with another certificate, or none, need a token.
func TestOperatorCertificate(t *testing.T) {
	h, f := newClusterTestServer(t)
	trusted := testkit.NewCA(t, "clients")
	srv := httptest.NewUnstartedServer(h.server.Config.Handler)
	srv.TLS = &tls.Config{ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: trusted.Pool(), MinVersion: tls.VersionTLS12}
	srv.StartTLS()
	defer srv.Close()
	roots := x509.NewCertPool()
	roots.AddCert(srv.Certificate())
	as := func(token string, certs ...tls.Certificate) *Client {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: certs}}
		t.Cleanup(transport.CloseIdleConnections)
		return &Client{BaseURL: srv.URL, Token: token, HTTP: &http.Client{Transport: transport}}
	}
	ctx := t.Context()
	op := as("", trusted.Client(OperatorURI))
	if _, err := op.ClusterStatus(ctx); err != nil {
		t.Error(err)
	}
	if err := op.DrainBroker(ctx, "a", ""); err != nil || len(f.calls) != 1 {
		t.Errorf("got %v, %q", err, f.calls)
	}
	if _, _, err := op.CreateStream(ctx, StreamSpec{Name: Name{Tenant: "anybody", Stream: "s"}}, ""); err != nil {
		t.Error(err)
	}
	for what, c := range map[string]*Client{
		"no certificate":                         as(""),
		"another name":                           as("", trusted.Client("felix://node/a", "felix://operator/x", "https://operator")),
		"a name in no URI":                       as("", trusted.Client()),
		"another name, and a token that may not": as(h.token("t1", "stream.manage:*"), trusted.Client("felix://node/a")),
	} {
		_, err := c.ClusterStatus(ctx)
		if !errors.Is(err, &Error{Code: CodeUnauthenticated}) && !errors.Is(err, &Error{Code: CodeForbidden}) {
			t.Errorf("%s: got %v", what, err)
		}
	}
	if _, err := as("", testkit.NewCA(t, "clients").Client(OperatorURI)).ClusterStatus(ctx); err == nil {
		t.Error("a certificate that somebody else has signed: accepted")
	}
}

func TestMirrorCertificateOnlyReadsAndDemotes(t *testing.T) {
	h, _ := newClusterTestServer(t)
	for request, want := range map[string]bool{
		"GET /v1/streams": true, "GET /v1/caches": true, "GET /v1/streams/t/n/s": true, "POST /v1/standbys/t/n/s/demote": true,
		"POST /v1/streams": false, "PATCH /v1/streams/t/n/s": false, "DELETE /v1/streams/t/n/demote": false,
		"POST /v1/standbys": false, "PATCH /v1/standbys/t/n/demote": false, "POST /v1/standbys/t/n/s/promote": false,
		"POST /v1/cluster/brokers/a/drain": false,
	} {
		method, path, _ := strings.Cut(request, " ")
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, nil), httptest.NewRecorder()
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{URIs: []*url.URL{{Scheme: "felix", Host: "mirror"}}}}}}
		h.server.Config.Handler.ServeHTTP(w, r)
		if got := w.Code != http.StatusForbidden; got != want || w.Code == http.StatusUnauthorized || strings.Contains(w.Body.String(), reasonUnknownPath) {
			t.Errorf("%s: got %d %s, want authorized = %t", request, w.Code, w.Body, want)
		}
	}
}

// A health-only server exposes only the probe and metrics endpoints.
func TestHealthOnly(t *testing.T) {
	s, err := New(Config{HealthOnly: true, Gatherer: prometheus.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{
		"/healthz": 200, "/readyz": 200, "/metrics": 200, "/v1/streams": 404, "/v1/cluster": 404, "/v1/subscriptions": 404, "/": 404, "/debug/pprof/": 404,
	} {
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if w.Code != want {
			t.Errorf("%s: got %d", path, w.Code)
		}
	}
}
