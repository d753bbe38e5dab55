package catalog

import (
	"encoding/json"
	"os"
	"strconv"
	"testing"
)

func wantFileVersion(t *testing.T, cfg Config, file, format int) {
	t.Helper()
	var env fileEnvelope
	data, err := os.ReadFile(cfg.Path)
	if err == nil {
		err = json.Unmarshal(data, &env)
	}
	if got := open(t, cfg).FormatVersion(); err != nil || env.Version != file || got != format {
		t.Fatalf("file version %d and format version %d, want %d and %d: %v", env.Version, got, file, format, err)
	}
}

func TestFileFollowsTheFinalizedVersion(t *testing.T) {
	cfg := testConfig(t)
	c := sample(t, cfg)
	for _, step := range []struct{ finalize, file, format int }{{4, 1, 4}, {6, 6, 6}, {4, 6, 6}, {7, 8, 7}, {6, 8, 7}} {
		if err := c.Finalize(step.finalize); err != nil {
			t.Fatal(err)
		}
		wantFileVersion(t, cfg, step.file, step.format)
	}
	goldenFile(t, "testdata/catalog-v8.json", cfg, c)
}

func TestFormatVersion8RaisesTheFileVersion(t *testing.T) {
	cfg := testConfig(t)
	c := sample(t, cfg)
	if err := c.Finalize(8); err != nil {
		t.Fatal(err)
	}
	wantFileVersion(t, cfg, 9, 8)
	goldenFile(t, "testdata/catalog-v9.json", cfg, c)
	if st, err := decode("c", envelope(8, `{"finalized":8}`)); err != nil || st.Finalized() != 8 {
		t.Errorf("decode of file version 8: got %v and error %v, want format version 8", st, err)
	}
}

func TestLargeCatalogHasNoJournalUntilFinalized(t *testing.T) {
	cfg := testConfig(t)
	c := open(t, cfg)
	if err := c.Finalize(4); err != nil {
		t.Fatal(err)
	}
	for i := range journalThreshold {
		if _, _, err := c.Create(StreamSpec{Name: name(strconv.Itoa(i))}, ""); err != nil {
			t.Fatal(err)
		}
	}
	wantFileVersion(t, cfg, 1, 4)
	for version, file := range []int{6, 8} {
		if err := c.Finalize(6 + version); err != nil {
			t.Fatal(err)
		}
		wantFileVersion(t, cfg, file, 6+version)
	}
}
