package pgserver

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// FELIX_POSTGRES_BIN takes precedence over an installed server if the directory contains the programs.
func TestFind(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("FELIX_POSTGRES_BIN", dir)
	if got, err := Find(); err == nil && got == dir {
		t.Error("found nothing in an empty folder")
	}
	for _, name := range []string{"initdb", "postgres"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := Find(); err != nil || got != dir {
		t.Error(got, err)
	}
}
