package postgres

import (
	"errors"
	"strings"
	"testing"

	"felix.dev/felix/client"
)

func TestEndpointBrieflyLeadsToStandby(t *testing.T) {
	d := newDatabaseOf(t, ownServer(t), true)
	exec(t, d.connect(), "SELECT felix.create_stream('orders')")
	endpoint := startProxy(t, replicaOf(t, d).host())
	d.write(d.dsnAt(endpoint))
	b := startBroker(t, withoutListen)
	b.create(d)
	if _, err := b.publish("never"); !errors.Is(err, client.ErrRetryable) {
		t.Fatalf("publish to a standby: got %v, want a retryable error", err)
	}
	if note := b.readinessMessage(); !strings.Contains(note, "read-only") {
		t.Errorf("readiness on a standby: %q", note)
	}
	endpoint.to.Store(new(d.host())) // open connections stay on the standby
	b.publishWithRetry("a")
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")
	if note := b.readinessMessage(); note != "" {
		t.Errorf("readiness on the primary: %q", note)
	}
}
