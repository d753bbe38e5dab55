package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"syscall"
	"testing"

	"k8s.io/client-go/rest"
)

// stubAPIServer returns the HTTP status of the next response, or 0 to refuse the connection.
type stubAPIServer func() int

func (s stubAPIServer) RoundTrip(*http.Request) (*http.Response, error) {
	if status := s(); status != 0 {
		return &http.Response{StatusCode: status, Body: http.NoBody}, nil
	}
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func (s stubAPIServer) config() *rest.Config {
	return &rest.Config{Host: "http://127.0.0.1", Transport: s}
}

func TestStaysLiveDuringAPIOutage(t *testing.T) {
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := ln.Addr().String()
	_ = ln.Close()
	// The second case also verifies that the first has released the address.
	for _, statuses := range [][]int{{0, http.StatusServiceUnavailable, http.StatusOK}, {http.StatusUnauthorized}} {
		requests := 0
		api := stubAPIServer(func() int {
			expectHTTPStatus(t, "http://"+addr+"/healthz", http.StatusOK)
			expectHTTPStatus(t, "http://"+addr+"/readyz", http.StatusServiceUnavailable)
			requests++
			return statuses[requests-1]
		})
		if err := awaitAPIServer(t.Context(), api.config(), addr, slog.New(slog.DiscardHandler)); err != nil || requests != len(statuses) {
			t.Errorf("awaitAPIServer with %v: got %v after %d requests, want nil after %d", statuses, err, requests, len(statuses))
		}
	}
}

func expectHTTPStatus(t *testing.T, url string, want int) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		t.Errorf("GET %s: got %d, want %d", url, resp.StatusCode, want)
	}
}

func TestStopsDuringAPIOutage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	api := stubAPIServer(func() int { cancel(); return 0 })
	if got := run(ctx, []string{"--health-addr=0"}, io.Discard, io.Discard, func() (*rest.Config, error) { return api.config(), nil }); got != 0 {
		t.Errorf("exit status after a signal: got %d, want 0", got)
	}
}
