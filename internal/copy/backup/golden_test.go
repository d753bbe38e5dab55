package backup

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"felix.dev/felix/internal/testkit"
	"felix.dev/felix/internal/testkit/goldenfile"
)

func TestGoldenLeases(t *testing.T) {
	r := openRepository(t, t.TempDir())
	r.Now = func() time.Time { return time.Unix(1_700_000_000, 0) }
	for _, kind := range []string{createLeaseSuffix, pruneLeaseSuffix} {
		testkit.Must(t, r.withLease(t.Context(), kind, kind, func(context.Context, *lease) error {
			file := r.files("leases")[0]
			data, err := os.ReadFile(file)
			goldenfile.Check(t, "lease"+filepath.Ext(file), data)
			return err
		}))
	}
}
