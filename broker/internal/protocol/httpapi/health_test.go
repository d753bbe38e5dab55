package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHealthChecksOfABrokerThatIsNotReady(t *testing.T) {
	h := WithHealthChecks(func() bool { return false }, http.NotFoundHandler())
	for path, want := range map[string]int{"/": 503, "/readyz": 503, "/healthz": 200, "/other": 404} {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)); w.Code != want {
			t.Errorf("%s: got %d, want %d", path, w.Code, want)
		}
	}
}
