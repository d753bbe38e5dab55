//go:build compat

package compat

import (
	"strings"
	"syscall"
	"testing"
)

// TestKafkaRoutingAfterAnUpgrade verifies that a release names the routing that it lacks, as a client and as a relay.
func TestKafkaRoutingAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	released := releases[3]
	d := newStandalone(t, released)
	d.startAll(t, released)
	d.roll(t, current)
	wantError := func(with *build, want string, args ...string) {
		t.Helper()
		p := d.cli.Start(t, with.felix, args...)
		if err := p.Wait(t); err == nil || !strings.Contains(p.Stderr(), want) {
			t.Errorf("felix %s: got %v and %q, want an error with %q", args, err, p.Stderr(), want)
		}
	}
	create := []string{"stream", "create", "orders", "--shards", "3", "--routing", "murmur2"}
	wantError(current, "felix cluster finalize", create...)
	d.felix(t, current, "cluster", "finalize")
	d.felix(t, current, create...)
	d.publish(t, current, "orders", 0, 100)
	written := d.read(t, current, "orders", 100)

	relay, addr := d.newRelay(t, d.client.Addrs[0], nil)
	d.startRelay(t, relay, released)
	for _, args := range [][]string{{"pub", "orders", "--key", "k", "v"}, {"sub", "orders"}} {
		wantError(released, "has the routing murmur2", args...)
		wantError(current, "has the routing murmur2", append(args, "--addr", addr)...)
	}

	stop(t, syscall.SIGKILL, d.brokers...)
	d.wantRefused(t, d.brokers[0], released)
	d.startAll(t, current)
	checkOffsetsKept(t, "orders", written, d.read(t, current, "orders", 100))
}
