package server

import (
	"strings"
	"testing"

	"felix.dev/felix/broker/egress"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/ssetest"
)

func TestHTTPTableOverEveryProtocol(t *testing.T) {
	eachHTTPProtocol(t, egress.Config{}, func(t *testing.T, f *httpFixture) {
		f.memory("s", 1, nil)
		large := strings.Repeat("x", 100<<10) // exceeds an HTTP/2 stream's window
		f.check("POST s/records?key=a", strings.NewReader("old"), 200, "")
		f.check("POST s/records?key=a", strings.NewReader(large), 200, "")
		_, body, err := f.send("GET s/events?latest_per_key=true", nil)
		testkit.Must(t, err)
		events := ssetest.NewReader(body).WithSynced()
		want := func(kind, data string) {
			t.Helper()
			if e, err := events.Next(); err != nil || e.Type != kind || !strings.Contains(e.Data, data) {
				t.Fatalf("next event: got %.80q, %v; want %q with %.20q", e, err, kind, data)
			}
		}
		want("start", "latest_per_key")
		want("", large)
		want("synced", "{}")
		f.check("GET s/value?key=a", nil, 200, large)
		f.check("POST s/records?key=a&tombstone=true", nil, 200, "")
		want("tombstone", "{}")
		testkit.Must(t, body.Close())
		f.awaitNoRequests()
	})
}
