package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestPartialRunsAccumulate(t *testing.T) {
	common := []string{"-felix", self(t), "-compare", "-keep", "-n", "1", "-raw", filepath.Join(t.TempDir(), "raw.jsonl")}
	for _, step := range []struct {
		args  string
		value int
		want  []string
	}{
		{"-only stalled", 1, []string{"| 1 [1 … 1]"}},
		{"-only failover", 2, []string{"| 1 [1 … 1]", "| 2 ms"}},
		{"-only stalled", 3, []string{"| 3 [3 … 3]", "| 2 ms"}},
		{"-only stalled -append", 5, []string{"| 4 [3 … 5]", "Medians of 2 ", "| runs: 1 |"}},
		{"-n 0", 9, []string{"| 4 [3 … 5]", "| 2 ms"}},
	} {
		t.Setenv("BENCH_TEST_PRINT", fmt.Sprintf(`{"slow":{"healthy_rate_kept":%d},"failover":{"median_ms":%[1]d}}`, step.value))
		var out strings.Builder
		testkit.Must(t, run(t.Context(), append(common, strings.Fields(step.args)...), &out, io.Discard))
		for _, want := range step.want {
			if !strings.Contains(out.String(), want) {
				t.Fatalf("%s: no %q in\n%s", step.args, want, out.String())
			}
		}
	}
}
