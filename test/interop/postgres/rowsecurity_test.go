package postgres

import (
	"strings"
	"testing"
	"time"

	"felix.dev/felix/client"
	"felix.dev/felix/internal/testkit"
)

func TestRowSecurityIsReported(t *testing.T) {
	d := newDatabase(t)
	c := d.connect()
	exec(t, c, "SELECT felix.create_stream('orders')")
	appendTo(t, c, "a")
	d.write(d.dsnOf(d.role(c, "broker", "felix_owner"), "x"))
	exec(t, c, "ALTER TABLE felix.records ENABLE ROW LEVEL SECURITY")
	exec(t, c, "CREATE POLICY others ON felix.records TO felix_read USING (true)")
	b := startBroker(t, polls(100*time.Millisecond))
	b.declare(d)
	b.awaitProblem("row-level security hides all rows of felix.records")
	if s := b.shard(orders); s.Error == "" {
		t.Fatalf("the stream is served: %+v", s)
	}

	// A conditional policy may be intended, such as one that limits a broker to its own streams.
	exec(t, c, "CREATE POLICY broker ON felix.records TO felix_owner USING (stream = 1)")
	b.awaitProblem("")
	for _, note := range []string{b.shard(orders).Note, b.readinessMessage()} {
		if !strings.Contains(note, "row-level security may hide rows of felix.records") {
			t.Errorf("got %q, want a warning", note)
		}
	}
	expectRecords(t, b.subscribe(client.Earliest()), 0, "a")

	exec(t, c, "ALTER POLICY broker ON felix.records USING (true)")
	testkit.Eventually(t, "the warning to end", func() bool { return !strings.Contains(b.readinessMessage(), "row-level") })

	exec(t, c, "ALTER TABLE felix.schema_versions ENABLE ROW LEVEL SECURITY")
	b.awaitProblem("row-level security hides all rows of felix.schema_versions")
}
