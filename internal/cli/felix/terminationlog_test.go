package felix

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestServeRecordsItsFailureOnlyInAnExistingTerminationLog(t *testing.T) {
	dir := t.TempDir()
	env := Env{Stdout: io.Discard, Stderr: io.Discard, terminationLog: filepath.Join(dir, "log")}
	env.Sources.Getenv = func(string) string { return "" }
	args := []string{"serve", "--config", filepath.Join(dir, "missing.yaml")}
	Run(t.Context(), env, args)
	if _, err := os.Stat(env.terminationLog); err == nil {
		t.Error("serve created the termination log, want no file")
	}
	testkit.Must(t, os.WriteFile(env.terminationLog, nil, 0o600))
	Run(t.Context(), env, args)
	if got := string(testkit.ReadFile(t, env.terminationLog)); !strings.Contains(got, "missing.yaml") {
		t.Errorf("the termination log is %q, want the name of the missing file", got)
	}
}
