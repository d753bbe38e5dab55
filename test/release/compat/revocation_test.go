//go:build compat

package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/proc"
)

// TestRevocationEndsReleasedClients revokes the subject of a running subscriber and publisher of every release.
func TestRevocationEndsReleasedClients(t *testing.T) {
	t.Parallel()
	d := newStandalone(t, current)
	d.startAll(t, current)
	d.felix(t, current, "stream", "create", "s")
	token := d.felix(t, current, "token", "mint", "--key", "key.pem", "--tenant", d.client.Tenant, "--subject", "ann", "--publish", "s", "--subscribe", "s")
	ann := d.cli
	ann.Env = append([]string{"FELIX_TOKEN=" + strings.TrimSpace(token)}, ann.Env...)

	var subscribers, publishers []*proc.Process
	var inputs []*os.File
	for _, released := range releases {
		stdin, input, err := os.Pipe()
		testkit.Must(t, err)
		t.Cleanup(func() { _, _ = stdin.Close(), input.Close() })
		_, err = input.WriteString("k=before\n")
		testkit.Must(t, err)
		publisher := ann
		publisher.Stdin, inputs = stdin, append(inputs, input)
		publishers = append(publishers, publisher.Start(t, released.felix, pubArgs("s")...))
		subscribers = append(subscribers, ann.Start(t, released.felix, "sub", "s", "--from", "earliest"))
	}
	for _, sub := range subscribers {
		testkit.Retry(t, "a subscriber has a record of each publisher", pollInterval, func(context.Context) error {
			if sub.RequireRunning(t); strings.Count(sub.Stdout(), "before") != len(releases) {
				return fmt.Errorf("got %q", sub.Stdout())
			}
			return nil
		})
	}

	_, err := d.admin().Revoke(t.Context(), admin.RevokeRequest{Tenant: d.client.Tenant, Subject: "ann"})
	testkit.Must(t, err)
	wantRevoked := func(i int, command string, p *proc.Process) {
		if err := p.Wait(t); err == nil || !strings.Contains(p.Stderr(), "revoked") {
			t.Errorf("felix %s of %.7s: got %v and %q, want a failure that names the revocation", command, releases[i].commit, err, p.Stderr())
		}
	}
	for i, released := range releases {
		wantRevoked(i, "sub", subscribers[i]) // the check that ends a subscription also applies to publishers
		_, err := inputs[i].WriteString("k=after\n")
		testkit.Must(t, err)
		testkit.Must(t, inputs[i].Close())
		wantRevoked(i, "pub", publishers[i])
		wantRevoked(i, "sub, restarted,", ann.Start(t, released.felix, "sub", "s"))
	}

	d.felix(t, current, "pub", "s", "last")
	if got := d.felix(t, current, "sub", "s", "--from", "earliest", "--count", strconv.Itoa(len(releases)+1)); strings.Contains(got, "after") {
		t.Errorf("records: got %q, want none from after the revocation", got)
	}
	_, metrics, err := d.brokers[0].request(t.Context(), http.MethodGet, "/metrics", d.token)
	testkit.Must(t, err)
	match := regexp.MustCompile(`(?m)^felix_auth_total\{.*"revoked".*\} (\d+)$`).FindStringSubmatch(metrics)
	if match == nil {
		t.Fatal("felix_auth_total has no series for revoked tokens")
	}
	if got, _ := strconv.Atoi(match[1]); got > 10*len(releases) {
		t.Errorf("rejected authentications: got %d, want at most %d", got, 10*len(releases))
	}
}
