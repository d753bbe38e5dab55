package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"k8s.io/client-go/rest"
)

// withCheckedResponses returns a copy of cluster whose clients and informers reject a proxy's own responses. client-go
// takes any JSON object for an empty list and any status 404 for a missing object, which can lead to irreversible steps.
func withCheckedResponses(cluster *rest.Config) *rest.Config {
	cluster = rest.CopyConfig(cluster)
	cluster.Wrap(func(next http.RoundTripper) http.RoundTripper { return checkedTransport{next} })
	return cluster
}

type checkedTransport struct{ next http.RoundTripper }

// WrappedRoundTripper lets client-go reach the underlying transport.
func (t checkedTransport) WrappedRoundTripper() http.RoundTripper { return t.next }

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(r)
	if err != nil || !needsKind(r, res) {
		return res, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body) // as client-go would
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	var object struct{ Kind string }
	if json.Unmarshal(body, &object) != nil || object.Kind == "" || (object.Kind == "Status") != (res.StatusCode == http.StatusNotFound) {
		return nil, fmt.Errorf("got status %d without the expected Kubernetes object; check any proxy in front of the API server", res.StatusCode)
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

// needsKind reports whether a response is valid only as a JSON object with a kind.
func needsKind(r *http.Request, res *http.Response) bool {
	switch media := res.Header.Get("Content-Type"); {
	case strings.Contains(media, "protobuf"), strings.Contains(media, "cbor"):
		return false
	case res.StatusCode == http.StatusNotFound: // the API server reports a missing CRD in plain text, but with this header
		return res.Header.Get("Audit-Id") == ""
	}
	return r.Method == http.MethodGet && res.StatusCode/100 == 2 && strings.Contains(r.URL.Path, "/api") && !r.URL.Query().Has("watch")
}
