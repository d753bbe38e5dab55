package backup

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/cli/devcluster"
	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/fieldtest"
)

func TestRestoreKeepsRecordFieldsSequencesAndTheCompactPolicy(t *testing.T) {
	t.Parallel()
	d, r, p := deploy(t, 1), openRepository(t, t.TempDir()), fieldtest.Producer{Stream: "orders"}
	d.create(admin.StreamSpec{Name: named("orders"), Retention: admin.Retention{Compact: true}})
	p.Extend(t, d.records)
	r.create(d)
	testkit.Must(t, d.DeleteStream(t.Context(), named("orders")))
	r.restore(d, RestoreOptions{NoRetention: true})
	if mark := p.WantEnd(t, d.records, devcluster.Tenant); mark < seglog.MinGapEnd {
		t.Errorf("the committed mark %d is not after a gap", mark)
	}
	p.Extend(t, d.records)
	p.WantEnd(t, d.records, devcluster.Tenant)
	if s, err := d.Stream(t.Context(), named("orders")); err != nil || !s.Spec.Retention.Compact {
		t.Errorf("got %+v, %v", s.Spec, err)
	}
}
