package admin

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"felix.dev/felix/internal/testkit"
)

func TestRequestSizeBoundaries(t *testing.T) {
	h := newTestServer(t)
	for i, c := range []struct{ idBytes, bodyBytes, status int }{
		{128, 1000, http.StatusCreated},
		{129, 1000, http.StatusBadRequest},
		{0, 1 << 20, http.StatusCreated},
		{0, 1<<20 + 1, http.StatusRequestEntityTooLarge},
	} {
		body := fmt.Sprintf(`{"request_id":%q,"spec":{"tenant":"t1","stream":"s%d"}}`, strings.Repeat("x", c.idBytes), i)
		body = strings.Repeat(" ", c.bodyBytes-len(body)) + body
		if status, _, text := h.request(http.MethodPost, "/v1/streams", h.token("t1", "stream.manage:*"), body); status != c.status {
			t.Errorf("%+v: got %d %s", c, status, text)
		}
	}
}

func TestHeaderSizeBoundary(t *testing.T) {
	ln := listen(t)
	stop, done := serve(t, newTestServer(t).cfg, ln)
	const slack = 4096 // net/http adds the size of its read buffer
	for size, want := range map[int]string{96 << 10: " 200 ", 96<<10 + slack + 1: " 431 "} {
		const head, end = "GET /healthz HTTP/1.0\r\nPadding: ", "\r\n\r\n"
		c := dialFrom(t, "127.0.0.1", ln.Addr().String())
		_, err := io.WriteString(c, head+strings.Repeat("x", size-len(head+end))+end)
		testkit.Must(t, err)
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, want) {
			t.Errorf("%d bytes: got %q, %v; want status%s", size, line, err, want)
		}
	}
	stop()
	testkit.Must(t, wait(t, done))
}

func TestSubscriptionListBoundary(t *testing.T) {
	h := newTestServer(t)
	for id := range uint64(10_001) {
		h.subscribe(id+1, named("s"), 0)
	}
	_, _, body := h.request(http.MethodGet, "/v1/subscriptions?limit=10001", h.token("t1", "stream.manage:*"), "")
	var list SubscriptionList
	testkit.Must(t, json.Unmarshal([]byte(body), &list))
	if n := len(ids(list)); n != 10_000 || list.Total != 10_001 {
		t.Errorf("got %d of %d subscriptions, want 10000 of 10001", n, list.Total)
	}
}

// blockedCollector keeps scrapes in progress until release is closed.
type blockedCollector struct{ entered, release chan struct{} }

func (blockedCollector) Describe(chan<- *prometheus.Desc) {}

func (c blockedCollector) Collect(chan<- prometheus.Metric) {
	c.entered <- struct{}{}
	<-c.release
}

func TestConcurrentScrapeBoundary(t *testing.T) {
	blocked := blockedCollector{make(chan struct{}, 5), make(chan struct{})}
	registry := prometheus.NewRegistry()
	registry.MustRegister(blocked)
	h := newTestServer(t, func(c *Config) { c.Gatherer = registry })
	var scrapes sync.WaitGroup
	defer scrapes.Wait()
	defer close(blocked.release)
	for range 4 {
		scrapes.Go(func() { h.request(http.MethodGet, "/metrics", "", "") })
	}
	testkit.Eventually(t, "four scrapes", func() bool { return len(blocked.entered) == 4 })
	if status, _, _ := h.request(http.MethodGet, "/metrics", "", ""); status != http.StatusServiceUnavailable || len(blocked.entered) != 4 {
		t.Errorf("the fifth scrape got status %d, and %d are in progress", status, len(blocked.entered))
	}
}
