package brokertest

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/simcluster"
)

// HTTPGet returns a response's status and body, or 0 and the error's text if there is no response.
func HTTPGet(ctx context.Context, t *testing.T, via *http.Client, url string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := via.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// WithHTTP enables the HTTP listener without TLS.
func WithHTTP(cfg *broker.Config) { cfg.HTTP = &broker.HTTP{Listen: "127.0.0.1:0", Plaintext: true} }

// HTTPRequest calls the API for the stream s, and retries errors that changed nothing.
func HTTPRequest(t *testing.T, c *simcluster.Cluster, b *simcluster.Node, method, path, body, lastEventID string) (out io.Reader) {
	t.Helper()
	ctx := Bounded(t)
	testkit.Eventually(t, method+" "+path, func() bool {
		r, err := http.NewRequestWithContext(ctx, method, b.Broker().HTTPURL()+"/v1/streams/dev/default/s/"+path, strings.NewReader(body))
		testkit.Must(t, err)
		r.Header, r.Close = http.Header{"Authorization": {"Bearer " + c.Token}, "Last-Event-Id": {lastEventID}}, true
		r.Header.Set("Content-Type", "application/x-ndjson")
		response, err := c.HTTP().Transport.RoundTrip(r)
		testkit.Must(t, err)
		t.Cleanup(func() { _ = response.Body.Close() })
		if out = response.Body; response.StatusCode == http.StatusInternalServerError {
			text, _ := io.ReadAll(out)
			t.Fatalf("%s %s: %s", method, path, text)
		}
		return response.StatusCode == http.StatusOK
	})
	return out
}
