package backup

import (
	"testing"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/testkit"
)

func TestSummaryOmitsTrimmedRecordsOfReusedChunks(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, source, _ *deployment, r *testRepository) {
		source.create(admin.StreamSpec{Name: named("orders")})
		source.publish("orders", 10, 40<<10) // the chunk is too large to be rewritten
		r.create(source)
		source.trim("orders", 4)
		r.moment()
		created := r.create(source)
		listed, err := r.List(t.Context())
		testkit.Must(t, err)
		verified, err := r.Verify(t.Context(), created.ID)
		testkit.Must(t, err)
		for operation, got := range map[string]Summary{"create": created.Summary, "list": listed[1], "verify": verified[0]} {
			if got.Records != 6 {
				t.Errorf("%s after trimming 4 of 10 records: got %d records, want 6", operation, got.Records)
			}
		}
	})
}
