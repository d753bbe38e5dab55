//go:build compat

package compat

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"felix.dev/felix/broker/wire"
	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit/fieldtest"
)

// TestRecordFieldsAfterAnUpgrade verifies that nulls, producer times and record sequences are rejected until they can be
// stored, and that released clients can read such records.
func TestRecordFieldsAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	d := newCluster(t, releases[1], 1)
	d.startAll(t, d.released)
	producers := []*fieldtest.Producer{{Stream: "Durable"}, {Stream: "Quorum"}}
	for _, p := range producers {
		d.felix(t, d.released, "stream", "create", p.Stream, "--durability", p.Stream)
	}
	_, err := producers[1].Send(d.dial(t), 1, 0, 1)
	if _, ok := errors.AsType[*client.UnsupportedError](err); !ok {
		t.Fatalf("the earlier release: %v", err)
	}
	d.roll(t, current)
	_, err = producers[1].Send(d.dial(t), 1, 0, 1)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != wire.CodeFeatureNotEnabled {
		t.Fatalf("before finalizing: %v", err)
	}

	d.felix(t, current, "cluster", "finalize")
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		for _, p := range producers {
			p.Extend(t, d.dial(t))
		}
		stop(t, signal, d.brokers...)
		d.startAll(t, current)
	}
	for _, p := range producers {
		p.Extend(t, d.dial(t))
		batches := len(p.Offsets)
		for _, with := range releases {
			if printed := d.printAll(t, with, p.Stream, batches*fieldtest.BatchRecords); strings.Count(printed, `"payload":"value"`) != batches {
				t.Errorf("%.7s printed %s", with.commit, printed)
			}
		}
		printed := d.printAll(t, current, p.Stream, batches*fieldtest.BatchRecords)
		if strings.Count(printed, `"null":true`) != batches || strings.Count(printed, `"producer_time_ms":`) != 2*batches {
			t.Errorf("this release printed %s", printed)
		}
		d.felix(t, current, "stream", "update", p.Stream, "--compact")
		if out := d.felix(t, current, "stream", "describe", p.Stream); !strings.Contains(out, "cleanup.policy=compact") {
			t.Errorf("described as %s", out)
		}
		d.felix(t, d.released, "stream", "describe", p.Stream)
		d.felix(t, current, "stream", "update", p.Stream, "--compaction", "--storage-compression", "zstd")
		d.felix(t, d.released, "stream", "update", p.Stream, "--retain-age", "1h")
		if out := d.felix(t, current, "stream", "describe", p.Stream); !strings.Contains(out, "tombstone lifetime") || !strings.Contains(out, "zstd") {
			t.Errorf("update with a released command: got %s, want compaction and storage compression unchanged", out)
		}
	}
}
