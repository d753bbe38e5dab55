package admin

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
)

func TestAmbientCredentials(t *testing.T) {
	cfg := newTestServer(t).cfg
	cfg.Records = func(http.ResponseWriter, *http.Request, bool) error { return nil }
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	operator := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{URIs: []*url.URL{{Scheme: "felix", Host: "operator"}}}}}}
	for _, c := range []struct {
		tls           *tls.ConnectionState
		header, value string
		want          int
	}{
		{operator, "Accept", "*/*", http.StatusOK},
		{operator, "Sec-Fetch-Site", "same-origin", http.StatusOK},
		{operator, "Origin", "https://broker.test", http.StatusOK},
		{operator, "Sec-Fetch-Site", "same-site", http.StatusUnauthorized},
		{operator, "Sec-Fetch-Site", "cross-site", http.StatusUnauthorized},
		{operator, "Origin", "https://other.test", http.StatusUnauthorized},
		{nil, "Cookie", "felix_token=x", http.StatusUnauthorized},
	} {
		for _, path := range []string{"/v1/streams", "/v1/streams/t1/default/s/events?access_token=x", "/v1/caches/t1/default/c/events?access_token=x"} {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://broker.test"+path, nil)
			r.TLS = c.tls
			r.Header.Set(c.header, c.value)
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, r)
			if w.Code != c.want {
				t.Errorf("%s with %s: %s: status %d, want %d", path, c.header, c.value, w.Code, c.want)
			}
		}
	}
}
