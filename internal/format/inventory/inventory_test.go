package inventory

import (
	"path/filepath"
	"strings"
	"testing"
)

// The tests of felix inspect compare Log.Check with a running broker.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"path":"streams/a/b/c/` + strings.Repeat("0", 32) + `/0"}`))
	f.Add([]byte(`{"version":1,"path":"streams/../../../` + strings.Repeat("0", 32) + `/0"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if e := parseEntry(data); e != (Entry{}) && (Log{Dir: filepath.Join("data", e.Path)}).dataDir() != "data" {
			t.Errorf("path %q is not a log of the data directory", e.Path)
		}
	})
}
