package felix

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"felix.dev/felix/broker"
	"felix.dev/felix/internal/testkit"
)

func TestOnlyTheOperatorsGoMemoryLimitIsReplaced(t *testing.T) {
	const inherited, derived = 5_000_000_000, 8_500_000_000
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(inherited))
	cfg := broker.Config{Limits: broker.Limits{MemoryBytes: 10_000_000_000}}
	for _, c := range []struct {
		variable, operators string
		want                int64
	}{
		{"5000000000", "5000000000", derived},
		{"5000000000", "4000000000", derived}, // spec.resources changed after the pod was created
		{"5000000000B", "4000000000", inherited},
		{"5000000000", "", inherited},
	} {
		t.Setenv("GOMEMLIMIT", c.variable)
		dir := t.TempDir()
		if c.operators != "" {
			testkit.Must(t, os.WriteFile(filepath.Join(dir, defaultGoLimitFile), []byte(c.operators), 0o600))
		}
		restore := limitGoMemory(&cfg, filepath.Join(dir, "broker.yaml"))
		got := debug.SetMemoryLimit(-1)
		restore()
		if got != c.want {
			t.Errorf("with GOMEMLIMIT=%s and the operator's default %q, Go's limit is %d, want %d", c.variable, c.operators, got, c.want)
		}
	}
}
