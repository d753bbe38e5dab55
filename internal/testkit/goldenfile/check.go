package goldenfile

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Check compares got with testdata/NAME, which contains a hex.Dump if the name ends in ".hex". A missing file is created
// and fails the test. An existing file is never rewritten, because a released format must not change.
func Check(t testing.TB, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if filepath.Ext(name) == ".hex" {
		got = []byte(hex.Dump(got))
	}
	want, err := os.ReadFile(path)
	if os.IsNotExist(err) && os.MkdirAll(filepath.Dir(path), 0o750) == nil && os.WriteFile(path, got, 0o600) == nil {
		t.Errorf("created %s; check it against the format's page and commit it", path)
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", path, diff)
	}
}
