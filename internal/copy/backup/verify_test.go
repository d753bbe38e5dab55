package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"felix.dev/felix/internal/testkit"
)

func TestUnusableBackups(t *testing.T) {
	t.Parallel()
	replace := func(from, to string) func([]byte) []byte {
		return func(b []byte) []byte { return bytes.Replace(b, []byte(from), []byte(to), 1) }
	}
	resigned := func(from, to string) func([]byte) []byte {
		return func(b []byte) []byte {
			var e struct{ Body json.RawMessage }
			testkit.Must(t, json.Unmarshal(b, &e))
			return withEnvelope(replace(from, to)(e.Body))
		}
	}
	truncate := func(b []byte) []byte { return b[:len(b)/2] }
	d := withOrders(t, 5, 0)
	want := d.events("orders")
	for name, c := range map[string]struct {
		folder string
		change func([]byte) []byte // nil deletes the file
		want   error
	}{
		"missing-chunk":      {chunkFolder, nil, ErrCorrupt},
		"truncated-chunk":    {chunkFolder, truncate, ErrCorrupt},
		"corrupt-chunk":      {chunkFolder, replace("orders-3", "orders-9"), ErrCorrupt},
		"truncated-manifest": {manifestFolder, truncate, ErrCorrupt},
		"corrupt-manifest":   {manifestFolder, replace("orders", "ordert"), ErrCorrupt},
		"corrupt-notes":      {manifestFolder, replace(`"created":"2`, `"created":"3`), ErrCorrupt},
		"foreign-manifest":   {manifestFolder, replace(formatName, "other"), ErrForeign},
		"newer-version":      {manifestFolder, replace(`"version":1`, `"version":2`), ErrNewer},
		"unknown-setting":    {manifestFolder, resigned(`"spec":{`, `"spec":{"future":1,`), ErrNewer},
		"path-as-digest":     {manifestFolder, resigned(`"sha256":"`, `"sha256":"../`), ErrCorrupt},
		"unlisted-records":   {manifestFolder, resigned(`"next_offset":5`, `"next_offset":6`), ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			r := openRepository(t, t.TempDir())
			r.create(d)
			if file := r.files(c.folder)[0]; c.change == nil {
				testkit.Must(t, os.Remove(file))
			} else {
				testkit.Must(t, os.WriteFile(file, c.change(testkit.ReadFile(t, file)), 0o600))
			}
			if got, err := r.Verify(t.Context(), ""); err != nil || !strings.Contains(got[0].Error, c.want.Error()) {
				t.Errorf("verify: %+v, %v", got, err)
			}
			if _, err := r.Restore(t.Context(), d, ordersAs(name)); !errors.Is(err, c.want) {
				t.Errorf("restore: %v", err)
			}
			if st, err := d.Stream(t.Context(), named(name)); err == nil {
				if !st.Restore.Pending {
					t.Error("the failed restore left a usable stream")
				}
				testkit.Must(t, d.DeleteStream(t.Context(), named(name)))
			}
			if _, err := r.Prune(t.Context(), PruneOptions{Keep: 1}); c.folder == manifestFolder && (!errors.Is(err, c.want) || len(r.files(chunkFolder)) != 1) {
				t.Errorf("prune: %v", err)
			}
			next, err := r.Create(t.Context(), d, CreateOptions{})
			testkit.Must(t, err)
			if got, err := r.Verify(t.Context(), next.ID); err != nil || got[0].Error != "" {
				t.Errorf("the next backup: %+v, %v", got, err)
			}
		})
	}
	if _, err := openRepository(t, d.files.Dir).Restore(t.Context(), d, RestoreOptions{}); !errors.Is(err, ErrNoBackups) {
		t.Errorf("restore from an unrelated directory: %v", err)
	}
	d.wantEvents("orders", want)
}

func withEnvelope(body []byte) []byte {
	return fmt.Appendf(nil, `{"format":%q,"version":1,"sha256":%q,"body":%s}`, formatName, digest(body), body)
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"id":"x","streams":[{"spec":{"tenant":"a","namespace":"b","stream":"c","shards":1,"durability":"Durable"},` +
		`"shards":[{"next_offset":2,"chunks":[{"sha256":"` + digest(nil) + `","next_offset":2}]}]}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := decodeManifest(bytes.NewReader(body), visitor{}); err != nil && !isUnusable(err) {
			t.Errorf("unclassified error for the envelope: %v", err)
		}
		m, err := decodeManifest(bytes.NewReader(withEnvelope(body)), visitor{})
		if err != nil {
			if !isUnusable(err) {
				t.Errorf("unclassified error: %v", err)
			}
			return
		}
		var sel selection
		for _, s := range m.Streams {
			sel.streams = append(sel.streams, &restoreSource{streamBackup: s})
		}
		if plan, err := planRestore(sel, nil, &RestoreOptions{}); err == nil && len(plan) != len(m.Streams) {
			t.Errorf("planned %d of %d streams", len(plan), len(m.Streams))
		}
	})
}

// Earlier releases decode the whole file, and reject unknown fields in the body.
func TestManifestBodyHasOnlyVersion1Fields(t *testing.T) {
	golden := testkit.ReadFile(t, "testdata/v1/backups/20261225T060852.797Z-p7riyn.json")
	m, err := decodeManifest(iotest.OneByteReader(bytes.NewReader(append(golden, '\n'))), visitor{})
	testkit.Must(t, err)
	m.notes = &notes{Deleted: []string{"1"}}
	data, err := m.encode()
	testkit.Must(t, err)
	var got, want struct {
		Format, SHA256 string
		Version        int
		Body           json.RawMessage
	}
	testkit.Must(t, errors.Join(json.Unmarshal(data, &got), json.Unmarshal(golden, &want)))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestStoreFailureInManifestIsNotCorruption(t *testing.T) {
	golden := testkit.ReadFile(t, "testdata/v1/backups/20261225T060852.797Z-p7riyn.json")
	for n := range golden {
		_, err := decodeManifest(io.MultiReader(bytes.NewReader(golden[:n]), iotest.ErrReader(errStore)), visitor{})
		_, truncatedErr := decodeManifest(bytes.NewReader(golden[:n]), visitor{})
		if !errors.Is(err, errStore) || isUnusable(err) || !errors.Is(truncatedErr, ErrCorrupt) {
			t.Fatalf("after %d bytes: a failure gives %v, and the end of the file gives %v", n, err, truncatedErr)
		}
	}
}
