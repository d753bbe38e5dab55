package postgres

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func (d *database) host() string {
	u, err := url.Parse(d.dsn())
	testkit.Must(d.t, err)
	return u.Host
}

// endpointToStandby returns a primary with the stream "orders", its standby, and the endpoint in the primary's DSN
// file, which leads to the standby.
func endpointToStandby(t *testing.T) (primary, standby *database, endpoint *proxy) {
	t.Helper()
	primary = newDatabaseOf(t, ownServer(t), true)
	exec(t, primary.connect(), "SELECT felix.create_stream('orders')")
	standby = replicaOf(t, primary)
	endpoint = startProxy(t, standby.host())
	primary.write(strings.Replace(primary.dsn(), primary.host(), endpoint.l.Addr().String(), 1))
	return primary, standby, endpoint
}

func TestEndpointBrieflyLeadsToStandby(t *testing.T) {
	d, _, endpoint := endpointToStandby(t)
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

// A read on a remaining standby connection would miss the records that the primary has acknowledged, or report a
// rollback.
func TestConnectionToPrimaryReplacesThoseToStandby(t *testing.T) {
	d, standby, endpoint := endpointToStandby(t)
	onStandby := standby.connect()
	count := func(rows string) (n int) {
		testkit.Must(t, onStandby.QueryRow(bounded(t), "SELECT count(*) FROM "+rows).Scan(&n))
		return n
	}
	appendTo(t, d.connect(), "a")
	testkit.Eventually(t, "a standby that follows", func() bool { return count("felix.records") == 1 })
	b := startBroker(t, withoutListen)
	b.create(d)

	// A history read keeps the only standby connection busy, so that the publish opens another and no write fails.
	endpoint.stalled.Store(endpoint.to.Swap(new(d.host())))
	sub := b.subscribe(client.Earliest())
	testkit.Eventually(t, "a stalled statement", endpoint.hasStalled.Load)
	_, err := b.publish("b")
	testkit.Must(t, err)
	endpoint.stalled.Store(nil)
	expectRecords(t, sub, 0, "a", "b")
	testkit.Eventually(t, "no connection to the standby", func() bool { return count("pg_stat_activity WHERE application_name = 'felix'") == 0 })
}
