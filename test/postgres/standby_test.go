package postgres

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestEndpointBrieflyLeadsToStandby(t *testing.T) {
	d := newDatabaseOf(t, ownServer(t), true)
	exec(t, d.connect(), "SELECT felix.create_stream('orders')")
	host := func(d *database) string {
		u, err := url.Parse(d.dsn())
		testkit.Must(t, err)
		return u.Host
	}
	endpoint := startProxy(t, host(replicaOf(t, d)))
	d.write(strings.Replace(d.dsn(), host(d), endpoint.l.Addr().String(), 1))
	b := startBroker(t, withoutListen)
	b.create(d)
	if _, err := b.publish("never"); !errors.Is(err, client.ErrRetryable) {
		t.Fatalf("publish to a standby: got %v, want a retryable error", err)
	}
	if note := b.readinessMessage(); !strings.Contains(note, "read-only") {
		t.Errorf("readiness on a standby: %q", note)
	}
	endpoint.to.Store(new(host(d))) // open connections stay on the standby
	b.publishWithRetry("a")
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
	if note := b.readinessMessage(); note != "" {
		t.Errorf("readiness on the primary: %q", note)
	}
}
