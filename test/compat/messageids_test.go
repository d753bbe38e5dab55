//go:build compat

package compat

import (
	"strings"
	"syscall"
	"testing"
)

// TestMessageIDsAfterAnUpgrade verifies that an ID is rejected until it can be honoured, and is then stored durably.
func TestMessageIDsAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	released := releases[1]
	d := newCluster(t, released, 3)
	d.startAll(t, released)
	streams := []string{"Durable", "Quorum"}
	for _, name := range streams {
		d.felix(t, released, "stream", "create", name, "--durability", name)
		d.publish(t, released, name, 0, 10)
	}
	wantRejected := func(cause string) {
		t.Helper()
		pub := d.cli.Start(t, current.felix, "pub", "Quorum", "--idempotent", "--id", "a", "x")
		if err := pub.Wait(t); err == nil || !strings.Contains(pub.Stderr(), cause) {
			t.Fatalf("got %v, %s; want %q", err, pub.Stderr(), cause)
		}
	}
	wantRejected("message IDs")
	d.roll(t, current)
	wantRejected("felix cluster finalize")

	d.felix(t, current, "cluster", "finalize")
	stop(t, syscall.SIGTERM, d.brokers...)
	for _, duplicate := range []bool{false, true} {
		d.startAll(t, current)
		for _, name := range streams {
			pub := d.cli.Start(t, current.felix, "pub", name, "--idempotent", "--id", "a", "x")
			if err := pub.Wait(t); err != nil || duplicate && !strings.Contains(pub.Stderr(), "1 duplicate") {
				t.Fatalf("%s: %v, %s", name, err, pub.Stderr())
			}
		}
		stop(t, syscall.SIGKILL, d.brokers...)
	}
}
