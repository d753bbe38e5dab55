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

// TestReleaseReadsCompressedBatchesWithIDs needs no finalization: only the upgraded brokers compress their copies.
func TestReleaseReadsCompressedBatchesWithIDs(t *testing.T) {
	t.Parallel()
	released, value := releases[3], strings.Repeat("x", 4096)
	forEachDeployment(t, released, func(t *testing.T, d *deployment, durabilities []string) {
		d.startAll(t, released)
		durability := durabilities[len(durabilities)-1]
		d.felix(t, released, "stream", "create", "s", "--durability", durability, "--storage-compression", "zstd")
		for _, with := range []*build{current, released} {
			stop(t, syscall.SIGKILL, d.brokers[0])
			d.start(t, d.brokers[0], with)
			d.awaitHealthy(t)
			d.felix(t, current, "pub", "s", "--idempotent", "--id", "a", value)
			if got := decodeLines[metadataRecord](t, d.felix(t, with, "sub", "s", "--from", "earliest", "--to-end", "--json")); len(got) != 1 || got[0].Payload != value {
				t.Fatalf("read the stream: got %+v, want one record with the published value", got)
			}
			if d.clustered {
				d.verifyReplicas(t)
			}
		}
	})
}
