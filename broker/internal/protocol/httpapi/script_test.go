package httpapi

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"felix.dev/felix/internal/testkit"
)

func TestScriptIsUnder15KiBGzipped(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := io.WriteString(w, script)
	testkit.Must(t, err)
	testkit.Must(t, w.Close())
	if packed.Len() >= 15<<10 {
		t.Errorf("felix.js has %d bytes gzipped, want less than 15 KiB", packed.Len())
	}
}

func TestScriptIsRevalidatedByETag(t *testing.T) {
	r, first, second := httptest.NewRequestWithContext(t.Context(), http.MethodGet, scriptPath, nil), httptest.NewRecorder(), httptest.NewRecorder()
	serveScript(first, r)
	r.Header.Set("If-None-Match", first.Header().Get("ETag"))
	serveScript(second, r)
	if first.Body.String() != script || second.Code != http.StatusNotModified {
		t.Errorf("got %d bytes and then status %d, want %d bytes and 304", first.Body.Len(), second.Code, len(script))
	}
}
