package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestServe(t *testing.T) {
	for target, contentType := range map[string]string{
		"/ui/": "text/html", "/ui/main.js": "text/javascript", "/ui/console.css": "text/css", "/ui/icon.svg": "image/svg+xml",
		"/ui/missing.js": "", "/ui/types.d.ts": "", "/ui/../handler.go": "",
	} {
		w := httptest.NewRecorder()
		Serve(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil))
		if contentType == "" {
			if w.Code != http.StatusNotFound {
				t.Errorf("%s: status %d, want 404", target, w.Code)
			}
			continue
		}
		policy := w.Header().Get("Content-Security-Policy")
		if w.Body.Len() == 0 || !strings.HasPrefix(w.Header().Get("Content-Type"), contentType) ||
			!strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: status %d, %d bytes, headers %v", target, w.Code, w.Body.Len(), w.Header())
		}
	}
}
