//go:build compat

package compat

import (
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/internal/testkit"
)

// TestKafkaOffsetsAfterAnUpgrade verifies that a Kafka group's offset is rejected until format version 7 is finalized,
// and is then stored durably in shards that a release created.
func TestKafkaOffsetsAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	released := releases[1]
	d := newCluster(t, released, 3)
	d.startAll(t, released)
	streams := []string{"Durable", "Quorum"}
	for _, name := range streams {
		d.felix(t, released, "stream", "create", name, "--durability", name)
		d.publish(t, released, name, 0, 10)
	}
	commit := func(name string) error {
		c := d.dial(t)
		defer c.Close()
		ref := wire.GroupRef{StreamRef: wire.StreamRef{TenantID: d.client.Tenant, Namespace: "default", Stream: name}, Group: "billing"}
		_, err := c.Request(t.Context(), &wire.KafkaOffsetCommit{GroupRef: ref, Offset: 7}, nil)
		return err
	}
	d.roll(t, current)
	if err := commit("Quorum"); err == nil || !strings.Contains(err.Error(), "felix cluster finalize") {
		t.Fatalf("a commit before the finalization: %v", err)
	}

	d.felix(t, current, "cluster", "finalize")
	stop(t, syscall.SIGTERM, d.brokers...)
	d.startAll(t, current)
	for _, name := range streams {
		testkit.Must(t, commit(name))
	}
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		stop(t, signal, d.brokers...)
		d.startAll(t, current)
		for _, name := range streams {
			got := d.felix(t, current, "group", "describe", name, "billing", "-o", "json")
			if !strings.Contains(strings.Join(strings.Fields(got), ""), `"committed":7,`) {
				t.Fatalf("%s after %v: %s", name, signal, got)
			}
		}
	}
}
