package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"felix.dev/felix/api/v1alpha1"
	"felix.dev/felix/broker/admin"
	"felix.dev/felix/controllers/desired"
)

// maxMetricsBytes limits a metrics response. Read truncates a longer one.
const maxMetricsBytes = 32 << 20

// Admin returns an admin API client for the broker in a pod. Release its connections with HTTP.CloseIdleConnections.
func (a *API) Admin(b *v1alpha1.FelixBroker, pod string, identity *Identity) *admin.Client {
	host := desired.PodHost(b, pod)
	transport := a.transport(pod, desired.PortAdmin)
	transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS13, ServerName: host, RootCAs: identity.roots}
	if identity.cert != nil {
		transport.TLSClientConfig.Certificates = []tls.Certificate{*identity.cert}
	}
	return &admin.Client{
		BaseURL: "https://" + net.JoinHostPort(host, strconv.Itoa(int(desired.PortAdmin))), TokenSource: identity.tokenSource,
		HTTP: &http.Client{Transport: transport},
	}
}

// transport returns a transport that connects to a pod's port, regardless of the URL's host.
func (a *API) transport(pod string, port int32) *http.Transport {
	return &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return a.Dial(ctx, pod, port) },
		TLSHandshakeTimeout: dialTimeout, IdleConnTimeout: time.Minute, MaxIdleConns: 2,
	}
}

// Metrics reads the metrics of one pod. It reuses its connection, because each new connection needs a port-forward.
type Metrics struct{ http http.Client }

// Metrics returns a metrics client for a pod. The endpoint requires no credentials.
func (a *API) Metrics(pod string) *Metrics {
	return &Metrics{http.Client{Transport: a.transport(pod, desired.PortHealth)}}
}

// Read returns the metrics in the Prometheus text format.
func (m *Metrics) Read(ctx context.Context) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://broker/metrics", http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("kube: metrics: %w", err)
	}
	resp, err := m.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("read metrics: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read metrics: %s", resp.Status)
	}
	var text bytes.Buffer
	if _, err := io.Copy(&text, io.LimitReader(resp.Body, maxMetricsBytes)); err != nil {
		return nil, fmt.Errorf("read metrics: %w", err)
	}
	return text.Bytes(), nil
}

// Close closes the idle connection.
func (m *Metrics) Close() { m.http.CloseIdleConnections() }
