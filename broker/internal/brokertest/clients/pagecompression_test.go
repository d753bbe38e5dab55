package clients

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/internal/brokertest"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
	"felix.dev/felix/internal/testkit/wstest"
)

// countedPage is a subscription whose size on the network is known.
type countedPage struct {
	name     string
	events   *ssetest.Reader
	received func() int64
}

type countingReader struct {
	io.Reader
	n int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.n += int64(n)
	return n, err
}

func (s *httpSite) setCompression(setting string) {
	_, err := s.core.Broker().Admin().UpdateStream(brokertest.Bounded(s.t), brokertest.Named("s"), admin.StreamChange{Compression: &setting})
	testkit.Must(s.t, err)
}

func (s *httpSite) openEncoded(path, accept, wantEncoding string) countedPage {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.at.Broker().HTTPURL()+streamURL+path, nil)
	testkit.Must(s.t, err)
	r.Header, r.Close = http.Header{"Authorization": {"Bearer " + s.c.Token}, "Accept-Encoding": {accept}}, true
	response, err := s.c.HTTP().Transport.RoundTrip(r)
	testkit.Must(s.t, err)
	s.t.Cleanup(func() { _ = response.Body.Close() })
	if got := response.Header.Get("Content-Encoding"); got != wantEncoding || response.StatusCode != http.StatusOK {
		s.t.Fatalf("GET with Accept-Encoding %s: got %s with the encoding %q, want %q", accept, response.Status, got, wantEncoding)
	}
	counted := &countingReader{Reader: response.Body}
	var body io.Reader = counted
	if wantEncoding != "" {
		if got, want := response.Header.Values("Vary"), []string{"Origin", "Accept-Encoding"}; !slices.Equal(got, want) {
			s.t.Errorf("Vary: got %q, want %q", got, want)
		}
		body, err = gzip.NewReader(counted)
		testkit.Must(s.t, err)
	}
	return countedPage{"event stream", ssetest.NewReader(body).WithSynced(), func() int64 { return counted.n }}
}

func (s *httpSite) openDeflatingSocket() *wstest.Client {
	s.t.Helper()
	dialer := wstest.OfferDeflate(ws.Dialer{NetDial: brokertest.HTTPTransport(s.t, s.c).DialContext})
	socket, err := wstest.Dial(brokertest.Bounded(s.t), dialer, "ws"+strings.TrimPrefix(s.at.Broker().HTTPURL(), "http"), nil)
	testkit.Must(s.t, err)
	s.t.Cleanup(socket.Close)
	if end := socket.Authenticate("dev", s.c.Token); end.Status != http.StatusOK {
		s.t.Fatalf("auth: got %+v, want status 200", end)
	}
	return socket
}

func subscribeCounted(socket *wstest.Client, path string) countedPage {
	call := socket.Start(wstest.Request{Op: "GET", Path: streamURL + path})
	return countedPage{"WebSocket", ssetest.NewReader(call).WithSynced(), socket.ReceivedBytes}
}

// readUntil returns the sorted data of the records before an event of the given type.
func (p countedPage) readUntil(t *testing.T, kind string) (records []string) {
	t.Helper()
	for {
		e, err := p.events.Next()
		switch {
		case err != nil:
			t.Fatalf("%s: got %v after %d records, want the event %q", p.name, err, len(records), kind)
		case e.Type == kind:
			slices.Sort(records)
			return records
		case e.Type == "":
			records = append(records, e.Data)
		}
	}
}

// deliver publishes a record, and returns the bytes that each page received for it. Nothing follows the record.
func (s *httpSite) deliver(payload string, pages []countedPage) (sizes []int) {
	s.t.Helper()
	for _, p := range pages {
		sizes = append(sizes, -int(p.received()))
	}
	brokertest.HTTPRequest(s.t, s.c, s.core, "POST", "records?key=live", payload, "")
	published := time.Now()
	for i, p := range pages {
		brokertest.WantSocketEvent(s.t, p.events, "", payload)
		sizes[i] += int(p.received())
	}
	if delay := time.Since(published); delay > time.Second { // in simulated time; a keep-alive comment would release it later
		s.t.Errorf("delivery of %d bytes: took %v, want no wait for later data", len(payload), delay)
	}
	return sizes
}

func (s *httpSite) checkCompressedPages() {
	t := s.t
	for i := range 300 {
		price := fmt.Sprintf(`{"symbol":"S%d","bid":%d,"ask":%d,"currency":"EUR"}`, i, i*7919%1000, i*104729%1000)
		brokertest.HTTPRequest(t, s.c, s.core, "POST", fmt.Sprint("records?key=", i), price, "")
	}
	var pages []countedPage
	for _, path := range []string{tableQuery, "events?format=json&from=earliest"} {
		plain := s.openEncoded(path, "gzip;q=0", "")
		want := plain.readUntil(t, "synced")
		for _, p := range []countedPage{s.openEncoded(path, "gzip, br", "gzip"), subscribeCounted(s.openDeflatingSocket(), path)} {
			if got := p.readUntil(t, "synced"); len(got) != 300 || !slices.Equal(got, want) {
				t.Fatalf("%s, %s: got %q, want %q", p.name, path, got, want)
			}
			if got, limit := p.received(), plain.received()/4; got > limit {
				t.Errorf("%s, %s: got %d bytes, want at most %d", p.name, path, got, limit)
			}
			pages = append(pages, p)
		}
	}
	s.deliver("small", pages)
	large := strings.Repeat("repeated ", 20000)
	if sizes := s.deliver(large, pages); slices.Max(sizes) > len(large)/10 {
		t.Errorf("a live record of %d bytes: got the sizes %v, want at most a tenth", len(large), sizes)
	}

	s.setCompression("none")
	time.Sleep(35 * time.Second) // a relay refreshes its settings every 30 s
	if sizes := s.deliver(large[:9999], pages); slices.Min(sizes) < 9999 {
		t.Errorf("a record of 9999 bytes after compression was switched off: got the sizes %v, want no less", sizes)
	}
	s.openEncoded(tableQuery, "gzip", "")
}

func TestPagesReceiveCompressedDeliveries(t *testing.T) {
	for _, shards := range []uint32{1, 3} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			eachHTTPSite(t, func(_ *testing.T, s *httpSite) {
				s.create("Durable", shards)
				s.setCompression("zstd")
				s.checkCompressedPages()
			})
		})
	}
}

func TestPagesReceiveCompressedDeliveriesOfAnotherBroker(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newHiddenCluster(t, brokertest.WithHTTP)
		c.create("s", "Durable", 3)
		s := &httpSite{t, c.Cluster, c.a, c.b}
		s.setCompression("zstd")
		s.checkCompressedPages()
	})
}

func TestCompressedEventStreamEndsWithItsChecksum(t *testing.T) {
	eachHTTPSite(t, func(t *testing.T, s *httpSite) {
		s.create("Durable", 1)
		s.setCompression("zstd")
		page := s.openEncoded("events", "gzip", "gzip")
		page.readUntil(t, "synced")
		s.deliver(strings.Repeat("x", 999), []countedPage{page})
		s.recreate(1)
		page.readUntil(t, "end")
		if _, err := page.events.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("reading after the end event: got %v, want %v", err, io.EOF)
		}
	})
}

func TestWebSocketCompressionFollowsTheStreams(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		s := newHTTPSite(t, brokertest.WithHTTP)
		s.create("Durable", 1)
		if s.openDeflatingSocket().Deflates() {
			t.Error("handshake without a compressed stream: got permessage-deflate, want no extension")
		}
		brokertest.CreateStream(t, s.core, admin.StreamSpec{Name: brokertest.Named("other"), Compression: "zstd"})
		socket := s.openDeflatingSocket()
		if !socket.Deflates() {
			t.Fatal("handshake with a compressed stream: got no extension, want permessage-deflate")
		}
		page := subscribeCounted(socket, "events")
		page.readUntil(t, "synced")
		if got := s.deliver(strings.Repeat("x", 999), []countedPage{page})[0]; got < 999 {
			t.Errorf("a record of a stream without compression: got %d bytes, want at least 999", got)
		}

		publish := wstest.Request{Op: "POST", Path: streamURL + "records", Body: make([]byte, 5<<20)}
		if _, end := socket.Start(publish).Wait(); end.Error.Detail.Reason != "too_large" {
			t.Errorf("a message that expands to 5 MiB: got %+v, want too_large", end)
		}
		publish.Body = []byte(strings.Repeat("y", 99999))
		socketRequest(t, socket, publish)
		brokertest.WantSocketEvent(t, page.events, "", string(publish.Body))
	})
}
